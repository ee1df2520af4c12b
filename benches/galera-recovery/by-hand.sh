#!/bin/bash
# Recovers the cluster of cluster.yaml by the steps of Galera's manual, without a pause and with
# all volumes in parallel. It makes none of the plugin's checks. Usage: by-hand.sh NAMESPACE IMAGE
set -euo pipefail

namespace=$1 image=$2
k() {
	echo "$(date -u +%T) kubectl $1 $2" >&2
	kubectl --namespace "$namespace" "$@"
}

helper_pod() {
	cat <<YAML
---
apiVersion: v1
kind: Pod
metadata: {name: volume-$1, labels: {app: volume}}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
  containers:
  - name: shell
    image: $image
    imagePullPolicy: IfNotPresent
    command: [sleep, "600"]
    workingDir: /var/lib/mysql
    volumeMounts: [{name: data, mountPath: /var/lib/mysql}, {name: config, mountPath: /etc/mysql/conf.d}]
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: data-db-$1}}
  - {name: config, configMap: {name: db}}
YAML
}

# Prints the seqno and the ordinal. A recovered position is saved, so that no member needs an SST.
read_position() {
	k exec -i "volume-$1" -- bash -e <<SCRIPT
if grep -q '^seqno: *-1' grastate.dat; then
	position=\$(mariadbd --wsrep-recover 2>&1 | sed -n 's/.*Recovered position: *//p')
	sed -i "s/^uuid:.*/uuid: \${position%:*}/; s/^seqno:.*/seqno: \${position#*:}/" grastate.dat
fi
echo \$(sed -n 's/^seqno://p' grastate.dat) $1
SCRIPT
}

k scale statefulset/db --replicas=0
k wait pod --selector app=db --for=delete --timeout=5m

for ordinal in 0 1 2; do helper_pod $ordinal; done | k create --filename -
k wait pod --selector app=volume --for=condition=Ready --timeout=5m
positions=$(
	for ordinal in 0 1 2; do read_position $ordinal & done
	wait
)
[ "$(grep -c '^[0-9]\+ [0-2]$' <<<"$positions")" = 3 ]
elected=$(sort -n <<<"$positions" | tail -1 | cut -d' ' -f2)

k exec "volume-$elected" -- sh -c "sed -i 's/^safe_to_bootstrap:.*/safe_to_bootstrap: 1/' grastate.dat && touch bootstrap"
k delete pod --selector app=volume --wait=false
k scale statefulset/db --replicas=3

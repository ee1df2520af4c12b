# Three servers for GTID replication, which commands.rs connects. The Service db-client leads to the primary.
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: db}, ports: [{port: 3306}]}
---
apiVersion: v1
kind: Service
metadata: {name: db-client}
spec: {selector: {statefulset.kubernetes.io/pod-name: db-0}, ports: [{port: 3306}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 3
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: mariadb
        image: IMAGE
        imagePullPolicy: IfNotPresent
        command:
        - bash
        - -c
        - exec docker-entrypoint.sh mariadbd --read-only --log-basename=db --log-bin --log-slave-updates --binlog-format=ROW --server-id=$((1 + ${HOSTNAME##*-}))
        env: [{name: MARIADB_ROOT_PASSWORD, value: speed}, {name: MARIADB_INITDB_SKIP_TZINFO, value: "1"}]
        readinessProbe: {exec: {command: [healthcheck.sh, --connect, --innodb_initialized]}, periodSeconds: 5, timeoutSeconds: 5}
        volumeMounts: [{name: data, mountPath: /var/lib/mysql}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}

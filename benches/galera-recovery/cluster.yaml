# A Galera cluster with `Parallel` pods and the default grace period, and a client. It never
# bootstraps by itself: a member does so once if its volume has the file `bootstrap`, which gives
# the script the shortest way that a StatefulSet can offer.
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data:
  start.sh: |
    cd /var/lib/mysql
    set -- --wsrep-node-name="$HOSTNAME" --wsrep-node-address="$POD_IP"
    if [ "$HOSTNAME" = db-0 ] && [ ! -d mysql ]; then
      set -- "$@" --wsrep-new-cluster
    elif rm bootstrap 2>/dev/null; then
      set -- "$@" --wsrep-new-cluster
    else
      mkdir -p mysql
    fi
    exec docker-entrypoint.sh mariadbd "$@"
  galera.cnf: |
    [mariadb]
    innodb_buffer_pool_size=64M
    innodb_log_file_size=32M
    innodb_autoinc_lock_mode=2
    binlog_format=ROW
    wsrep_on=ON
    wsrep_provider=/usr/lib/galera/libgalera_smm.so
    wsrep_provider_options="gcache.size=32M"
    wsrep_cluster_address=gcomm://db-0.db,db-1.db,db-2.db
    wsrep_sst_method=rsync
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: db}, ports: [{port: 3306}]}
---
apiVersion: v1
kind: Service
metadata: {name: db-client}
spec: {selector: {app: db}, ports: [{port: 3306}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  podManagementPolicy: Parallel
  replicas: 1
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
      containers:
      - name: mariadb
        image: IMAGE
        imagePullPolicy: IfNotPresent
        command: [bash, /etc/mysql/conf.d/start.sh]
        env:
        - {name: MARIADB_ROOT_PASSWORD, value: speed}
        - {name: MARIADB_INITDB_SKIP_TZINFO, value: "1"}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        readinessProbe:
          periodSeconds: 5
          timeoutSeconds: 5
          exec:
            command:
            - bash
            - -c
            - '[[ $(MYSQL_PWD=speed timeout 3 mariadb -uroot -Ne "SHOW STATUS LIKE \"wsrep_local_state_comment\"") = *Synced ]]'
        volumeMounts:
        - {name: data, mountPath: /var/lib/mysql}
        - {name: config, mountPath: /etc/mysql/conf.d}
      volumes:
      - {name: config, configMap: {name: db}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: client
    image: IMAGE
    imagePullPolicy: IfNotPresent
    command: [sleep, "7200"]
    env: [{name: MYSQL_PWD, value: speed}]

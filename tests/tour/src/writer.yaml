# An application of the cluster CLUSTER. Its log has the id of each row that a server has acknowledged.
# Without the option, a client of 11.4 or later rejects a server that has no TLS.
apiVersion: v1
kind: Pod
metadata: {name: writer-CLUSTER}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  containers:
  - name: writer
    image: mariadb:lts
    command:
    - bash
    - -c
    - |
      for ((id = 1; ; id++)); do
        timeout 5 mariadb --skip-ssl-verify-server-cert -hCLUSTER -ushop shop -e "INSERT INTO orders VALUES ($id)" 2>/dev/null && echo "$id"
        sleep 0.3
      done
    env: [{name: MYSQL_PWD, valueFrom: {secretKeyRef: {name: db, key: app}}}]

//! `MDB9xx`: what could not be read. These findings never lead to exit code 3: see
//! `decide::verdict_exit_code`.

rules! {
    POD_UNRESPONSIVE = "MDB901", Warning, "A pod did not respond",
    "The command in the pod's container did not respond within the pod's deadline (`--pod-timeout`, default 3 s), or the API server could \
not reach the kubelet of the pod's node, so nothing is known about this server. Its node may be down or unreachable, the container runtime \
may hang, or the connection is slow.

This does not mean that the database is down. The other pods are not affected. If the node does not respond either, the finding MDB121 has \
more information. Try again with a longer `--pod-timeout`.";

    EXEC_FORBIDDEN = "MDB902", Warning, "You have no permission to run commands in the pods",
    "The plugin queries each server with the client inside its pod. This requires the permission `get` on `pods/exec` in this namespace. \
Your user lacks it, so only what the API server knows is shown. That is not enough to say whether the cluster is healthy: Kubernetes does \
not know whether a cluster has split or a replica has stopped.

Ask for a Role with `get` and `create` on `pods/exec` (newer API servers require both) and `get` and `list` on `pods` and `statefulsets`, \
or use a context of a user who has it. Check it with `kubectl auth can-i get pods --subresource=exec`.";

    WRONG_PASSWORD = "MDB903", Warning, "The server rejects the password of its container",
    "The password is taken inside the container, from its environment or from the file that a `_FILE` variable names, and the server \
rejects it with error 1045. The server runs, but the plugin cannot log in. A container keeps its variables when the password is rotated, \
so the plugin also tries the Secret that the pod names. That requires permission to `get` this Secret.

Usual causes: the Secret was changed after the database was initialised (the official image uses it only then), the password was changed \
by SQL, or a state transfer brought the accounts of the donor. Put the correct password into the Secret, or set the server's password to \
the one in the Secret. `--password-from secret/NAME:KEY` takes the password from another Secret.";

    NO_PASSWORD = "MDB904", Warning, "The container has no root password",
    "Neither the environment of the container nor the files that it names contain a root password, and the server accepts no login without \
one: neither root over its socket nor the account that is named after the system user of the container (`unix_socket`). The known \
variables are those of the official image, of the Bitnami images and of mariadb-operator.

Either name the Secret that holds the password with `--password-from secret/NAME:KEY`: it is read with your own permissions, and goes to \
the client in the container through the exec's input, not through any command line.

Or allow the login of the system user of the container, which is `mysql` in most images. As an administrator of the database run `CREATE \
USER mysql@localhost IDENTIFIED VIA unix_socket`, and for `status` `GRANT REPLICA MONITOR ON *.* TO mysql@localhost` and `GRANT SELECT ON \
mysql.* TO mysql@localhost`. Commands that change the cluster need `GRANT ALL PRIVILEGES ON *.* TO mysql@localhost`. The official image \
does all of it at the first start with `MARIADB_MYSQL_LOCALHOST_USER=1` and `MARIADB_MYSQL_LOCALHOST_GRANTS=ALL PRIVILEGES`.";

    NO_CLIENT = "MDB905", Warning, "The container has no MariaDB client",
    "Neither `mariadb` nor `mysql` was found in the container, so its server cannot be queried. Images of 11.x have only `mariadb`; \
minimal images have no client.

Use an image with the client, or add it.";

    NO_SOCKET = "MDB906", Warning, "No server socket was found in the container",
    "The client in the container cannot connect to its server, and the files that would show the reason could not be read: the server may \
be starting, receiving a state transfer, waiting for other members, or be down.

Check again in some seconds, and read the log of the pod.";

    TOO_MANY_CONNECTIONS = "MDB907", Warning, "The server accepts no more connections of the plugin's account",
    "The account that the plugin uses in the container has reached its connection limit (errors 1203 and 1226: `max_user_connections`, or \
a limit of the account itself), so the server cannot be queried. Other accounts can still connect. (MDB140 means that all connections of \
the server are in use.)

Find clients that use the same account, usually root: an application should have one of its own.";

    TLS_DISAGREES = "MDB908", Warning, "The client cannot connect to the server in its container because of TLS",
    "The TLS connection inside the container failed (error 2026): the client does not accept the server's certificate, or one side \
requires what the other does not support. Clients of 11.4 and later verify certificates by default.

Check `ssl-*` and `require_secure_transport` in the configuration of both sides in the image.";

    SQL_FAILED = "MDB909", Warning, "A server could not be queried",
    "The query to this server failed with an unknown error, which is shown. So the state of this server is unknown.

For more information, run the client by hand in the pod, and read the log of the pod.";

    FILES_UNREADABLE = "MDB911", Warning, "The files of a data directory could not be read",
    "The server of this pod was queried, but its state files, volume use and start switches could not be read: the data directory was not \
found, or the user of the container may not read it. So a bootstrap switch, an incomplete copy or a full disk would not be noticed.";

    EXTRAS_UNREADABLE = "MDB921", Info, "Some Kubernetes objects could not be read",
    "Nodes, PVCs, Services or events of this cluster could not be read, mostly because a permission is missing. They give more information \
(failed nodes, deleted PVCs, mounts), but `status` does not require them: that they are missing does not change the exit code.

To see them, ask for the permission `list` on the named resources; nodes need a ClusterRole.";

    NOT_ASKED = "MDB931", Info, "The servers were not queried",
    "With `--no-exec`, no command runs in the pods. So only what the API server knows is shown, and that does not prove that the database \
is healthy: in Kubernetes, the pods of a split cluster, of stopped replicas and of a read-only primary can all be Ready.";
}

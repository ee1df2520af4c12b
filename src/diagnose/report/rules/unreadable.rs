//! `MDB9xx`: what could not be read. These findings never lead to exit code 3: see
//! `verdict_exit_code`.

rules! {
    POD_UNRESPONSIVE = "MDB901", Warning, "A pod did not respond",
    "The pod did not respond within `--pod-timeout` (default 3 s), or the API server could not \
reach its node. So the state of this server is unknown; it may be working.

Try again with a longer `--pod-timeout`. If that fails too, check the pod and its node with \
`kubectl describe`.";

    EXEC_FORBIDDEN = "MDB902", Warning, "You have no permission to run commands in the pods",
    "The plugin queries each server by exec, which you may not use. Kubernetes alone cannot show a \
split brain or a stopped replica, so the health of the cluster is unknown.

Use another context, or ask for `get` and `create` on `pods/exec` in this namespace. Check it with \
`kubectl auth can-i get pods --subresource=exec`.";

    WRONG_PASSWORD = "MDB903", Warning, "The server rejects the password of its container",
    "The server runs, but rejects the root password from its container (error 1045). The plugin \
also tries the pod's Secret, if you may read it. Usually the password was changed in only one of \
the two places, or an SST brought the donor's accounts.

`kubectl mariadb password reset` gives the server the password of its Secret. If another Secret has \
the server's present password, add `--password-from secret/NAME:KEY`, which works with every command.";

    NO_PASSWORD = "MDB904", Warning, "The container has no root password",
    "The plugin found no root password in the container, and the server accepts no login without \
one.

Name the Secret that has it: `--password-from secret/NAME:KEY`.

Or let the container's user log in by socket: `CREATE USER mysql@localhost IDENTIFIED VIA \
unix_socket`. For `status`, grant it `REPLICA MONITOR ON *.*` and `SELECT ON mysql.*`; for \
changes, `ALL PRIVILEGES ON *.*`. For a new database, the official image does this with \
`MARIADB_MYSQL_LOCALHOST_USER=1` and `MARIADB_MYSQL_LOCALHOST_GRANTS=ALL PRIVILEGES`.";

    NO_CLIENT = "MDB905", Warning, "The container has no MariaDB client",
    "The plugin queries a server with the client in its container, and found neither `mariadb` nor \
`mysql` there. So the state of this server is unknown.

Use an image that includes the client.";

    NO_SOCKET = "MDB906", Warning, "No server socket was found in the container",
    "The client in the container cannot connect to its server, and the files that would show the \
reason could not be read: the server may be starting, receiving a state transfer, waiting for \
other members, or be down.

Check again in some seconds, and read the log of the pod.";

    TOO_MANY_CONNECTIONS = "MDB907", Warning, "The server accepts no more connections of the plugin's account",
    "The plugin's account has reached its own connection limit (error 1203 or 1226), so the server \
cannot be queried. Other accounts can still connect.

Close connections of that account, usually root, or raise its `max_user_connections`. Give \
applications an account of their own.";

    TLS_DISAGREES = "MDB908", Warning, "The client cannot connect to the server in its container because of TLS",
    "The TLS connection inside the container failed (error 2026): the client does not accept the \
server's certificate, or one side requires what the other does not support. Clients of 11.4 and \
later verify certificates by default.

Check `ssl-*` and `require_secure_transport` in the configuration of both sides in the image.";

    SQL_FAILED = "MDB909", Warning, "A server could not be queried",
    "The query failed with an unexpected error, which is shown. So the state of this server is \
unknown.

Read `kubectl logs POD`, and try the client yourself with `kubectl exec -it POD -- mariadb -p`.";

    LIMITED_ACCOUNT = "MDB910", Info, "The plugin's account is not an administrator",
    "The container has no root password, or `--db-user` names a lesser account. The server's state \
is known, and the account's own databases can be queried, dumped and restored. Other databases, \
accounts, the sessions of other users, lock holders and physical backups require an administrator.

If you know the root password, put it into a Secret, and add `--password-from secret/NAME:KEY`. A \
random one is in the log of the very first start, after `GENERATED ROOT PASSWORD`.

Otherwise put a new password into a Secret, and run `kubectl mariadb password reset NAME \
--password-from secret/NAME:KEY`. That restarts the server once.";

    FILES_UNREADABLE = "MDB911", Warning, "The files of a data directory could not be read",
    "The server responds, but its data directory was not found, or the container's user may not \
read it. So a bootstrap switch, an incomplete copy or a full disk would go unnoticed.

The evidence has the error. Check with `kubectl exec` that the container's user can list the \
server's `datadir`, and correct its owner or `fsGroup`.";

    NOT_MARIADB = "MDB912", Warning, "The server is not MariaDB",
    "The pod runs MySQL or Percona Server, whose replication, accounts and files differ from those \
of MariaDB. So its state is unknown, and no command changes it. While no container can be checked, \
the name of the image decides.

Use the tools of that product. To move to MariaDB, dump the databases with `mysqldump`, and load \
the file into a new server with `kubectl mariadb restore new-server --from FILE`.";

    VERSION_TOO_OLD = "MDB913", Warning, "The server is older than the plugin supports",
    "The plugin cannot read the state of this version, which also gets no security fixes any more. \
`logs` and `pvc expand` do not depend on that state.

The first printed command saves all data to a local file; with replication, run it in the \
primary's pod. To leave this version, create a server of a maintained series, stop the \
applications, save the data, and load it with the second command, with its name for `new-server`. The \
plan names the accounts that you have to create there.";

    VERSION_UNKNOWN = "MDB914", Info, "The server is newer than the plugin knows",
    "The plugin was tested with series up to 12.3. With 13.1, only its main commands and its dumps were \
tried. It treats a later series like these, so a command may fail there, and it cannot warn of changes \
such as new defaults. The exit code is not affected.

Check that your backups load, with `kubectl mariadb backup verify FILE --level start`. Update the plugin, and read the release notes of MariaDB before an upgrade.";

    EXTRAS_UNREADABLE = "MDB921", Info, "Some Kubernetes objects could not be read",
    "Optional objects such as nodes, PVCs, Services or events could not be read, usually because a \
permission is missing. Failed nodes or deleted PVCs may go unnoticed. The exit code is not \
affected.

Ask for the permissions that the evidence names; nodes require a ClusterRole.";

    NOT_ASKED = "MDB931", Info, "The servers were not queried",
    "With `--no-exec`, only what Kubernetes knows is shown. That does not prove health: pods can \
be Ready during a split brain, with stopped replicas, or with a read-only primary.

Run the command without `--no-exec` to query the servers.";
}

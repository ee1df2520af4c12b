//! Findings of `password check`, which `doctor` includes.

rules! {
    PASSWORD_REJECTED = "MDB550", Warning, "A server does not accept a declared password",
    "A Secret or variable has another password than the account. Most images set passwords only when the data directory is empty, so \
a changed Secret, a reinstalled chart or a restored volume leaves the old one in the server.

`kubectl mariadb password reset` gives the server the declared password. It keeps the old one for known clients that use it. If the \
Secret was changed by mistake, put the old value back instead.";

    RESTART_LOCKS_OUT = "MDB551", Error, "A probe will be denied after the next restart",
    "The declared password has changed under a running pod. The server and the container still have the old one. A restarted container \
gets the new one, with which its probes cannot log in: the pod stays NotReady, or the kubelet ends it repeatedly. So `restart` and \
`upgrade` refuse.

`kubectl mariadb password reset` gives the server the new password. If the Secret was changed by mistake, put the old value back instead.";

    CONTAINER_OUTDATED = "MDB552", Warning, "A running container has an outdated password",
    "A container keeps its variables when their Secret changes. Probes, exporters and scripts in it use the old password until it is \
restarted. A mounted file follows its Secret within about a minute, unless it is mounted by `subPath`.

The declared password works after a restart, so restart the pods.";

    SECOND_PASSWORD = "MDB557", Warning, "An old password is still valid",
    "`password rotate` and `password reset` keep the old password beside the new one, so that running clients keep working.

When all of \
them have restarted, `kubectl mariadb password rotate NAME --finish` ends it.";

    ACCOUNT_UNUSABLE = "MDB560", Warning, "A declared account is missing, locked, expired or blocked",
    "The pods name a user that cannot log in with any password. Most images create accounts only when the data directory is empty, so a \
user that is added to the manifest later does not exist.

Create it with `kubectl mariadb password reset`, or remove its variables. `ALTER USER … ACCOUNT UNLOCK` unlocks an account, setting its password \
ends an expiry, and `FLUSH PRIVILEGES` lifts a block by `max_password_errors`.";

    SECRET_MISSING = "MDB561", Error, "The Secret of a password does not exist",
    "The pod template or the `MariaDB` object names a Secret, a ConfigMap or a key that does not exist. A container that requires it \
cannot be started again.

Create it with the password that the server has. A running container still has that in its variable or file.";

    PASSWORD_IN_USE = "MDB562", Error, "A client still needs the old password",
    "A workload has the old password in a variable, a URL or a mounted file, or has not restarted since it got the new one. A connected \
client whose password cannot be read counts, too. A rotation also does not begin if mariadb-operator could end the old password early. \
Preventing that requires `get`, `list` and `patch` on `users`.

Give the client the new password, restart it, and repeat the command. Or add `--ignore-clients`, and restart the clients right afterwards. \
Open sessions stay: the command `kill` ends them.";

    SCHEDULE_DENIED = "MDB565", Error, "A backup schedule cannot log in",
    "Its next backup will fail. If the pod template has the password as a literal value, the schedule has a copy in a Secret of its own. \
Or it has an account of its own, which a restore has removed.

`kubectl mariadb backup schedule NAME --refresh` renews both. If you have named the Secret with `--password-from`, put the present \
password into it. If the server also rejects the password of its pods, run `kubectl mariadb password reset` first.";
}

//! What is known to be harmless. `report` removes every other value of an object.

use std::sync::LazyLock;

use regex::Regex;

use super::compile;
use super::known::is_secret_name;

/// Words of programs, shells, the server and Kubernetes, in lower case.
const VOCABULARY: &str = "0 1 127 3306 4444 4567 4568 9104 admin agent aria auto awk backup base64 \
    bash bin binlog bitnami bootstrap case cat cd chmod chown client cluster cnf conf config \
    connect connecting cp curl cut dat data database datadir debug default disabled do docker done \
    donor echo elif else enabled entrypoint env error esac etc exec exit export exporter failed \
    false fi for galera gcomm gosu grastate grep gtid health healthcheck healthy healthz hostname \
    http https ibdata1 if in info init innodb joiner lib liveness livez local localhost log \
    mariabackup mariadb mariadbd master metrics mkdir mv my myisam mysql mysqladmin mysqld no none \
    off on operator opt ping primary printf readiness ready readyz recovery replica replication rm \
    root row rsync run running sbin scripts secondary sed select server set sh show shutdown slave \
    sleep sock socket source sql standalone started starting status stopped svc synced tcp test \
    then timeout tmp touch true unknown until upgrade usr utf8 utf8mb4 var version warning while \
    wsrep yes";

/// The fields whose strings are names, addresses, times, quantities or enumerations.
const FIELDS: &str = "accessModes add apiGroup apiVersion appProtocol bucket clusterIPs \
    compression containerID cpu cron currentPrimary database divisor driver drop effect \
    ephemeral-storage externalIPs finalizers fsType gtid host hostname image imageID ip ipFamilies \
    issuer key kind logLevel maxUnavailable medium memory minAvailable mountPropagation name \
    namespace namespaces notAfter notBefore operator path phase pod podsRestarted port protocol \
    qosClass reason recursiveReadOnly region resource scheme seqno serviceAccount sessionAffinity \
    size sizeLimit sst status storage subPathExpr subdomain subject targetPort time topologyKey \
    type uid username uuid version waitPoint whenDeleted whenScaled whenUnsatisfiable";
const FIELD_ENDS: &str =
    "At IP Interval Mode Name Path Pod Policy Pos Revision Size Time Timeout Timestamp Version";

/// The beginnings of the labels and annotations that Kubernetes, Helm and operators set.
const METADATA_PREFIXES: &str = "app.kubernetes.io/ apps.kubernetes.io/ argocd.argoproj.io/ \
    controller-revision-hash helm.sh/ helm.toolkit.fluxcd.io/ k8s.mariadb.com/mariadb \
    k8s.mariadb.com/role kubectl-mariadb/ kubectl.kubernetes.io/default-container \
    kubectl.kubernetes.io/restartedAt kubernetes.io/arch kubernetes.io/hostname kubernetes.io/os \
    kustomize.toolkit.fluxcd.io/ meta.helm.sh/ node.kubernetes.io/ prometheus.io/port \
    pvc.k8s.mariadb.com/ statefulset.kubernetes.io/ topology.kubernetes.io/ \
    volume.beta.kubernetes.io/storage- volume.kubernetes.io/";
const METADATA_NAMES: &str = "app chart component heritage instance name release role tier version";

/// The first words of the options of the server and of Galera.
const OPTION_FAMILIES: &str = "aria auto binlog evs expire gcache gcs gmcast gtid innodb log long \
    lower max myisam net open pc performance query read relay repl rpl server skip slave slow sync \
    table temp thread wsrep";
/// The last words of other settings that are numbers, and of settings that are paths.
const NUMBER_WORDS: &str = "days interval limit number port replicas retries seconds size timeout";
const PATH_WORDS: &str = "basedir ca cert datadir dir directory file filename home path provider \
    socket tmpdir";
/// The settings that are names, addresses or enumerations, without `MARIADB_` or `MYSQL_`.
const NAMED_SETTINGS: &str = "base_host bind_address binlog_checksum binlog_do_db binlog_format \
    binlog_ignore_db binlog_row_image character_set character_set_server cluster_name collate \
    collation_server database default_character_set default_storage_engine default_time_zone \
    galera_cluster_address galera_cluster_name galera_mariabackup_user gcache_name \
    gmcast_listen_addr host ignore_db_dir ignore_db_dirs innodb_change_buffering \
    innodb_data_file_path innodb_flush_method ist_recv_addr lang log_basename log_bin log_error \
    log_output master_host master_root_user name plugin_load plugin_load_add protocol relay_log \
    replicate_do_db replicate_do_table replicate_ignore_db replicate_ignore_table \
    replicate_wild_do_table replicate_wild_ignore_table replication_mode replication_user \
    report_host root_host root_user rpl_semi_sync_master_wait_point slave_exec_mode \
    slave_parallel_mode slave_skip_errors slow_query_log_file sql_mode thread_handling tls_version \
    transaction_isolation tz user wsrep_cluster_address wsrep_cluster_name wsrep_mode \
    wsrep_node_address wsrep_node_name wsrep_osu_method wsrep_sst_donor wsrep_sst_method \
    wsrep_sst_receive_address wsrep_start_position";

static SWITCH_OR_REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    compile(
        r"^((?i:on|off|true|false|yes|no)|[01]|\$[A-Z]+(_[A-Z]+)+|\$[({][A-Z][A-Z0-9_]*[)}]|\$@)?$",
    )
});
static NUMBER: LazyLock<Regex> =
    LazyLock::new(|| compile(r"^(-|PT?)?\d+(\.\d+)?(?i:[kmgt]i?b?|m?s|[hd%])?$"));
/// A colon may only precede a port, a position or `//`, so that `USER:PASSWORD` does not match.
static NAMES: LazyLock<Regex> = LazyLock::new(|| {
    compile(r"^([\w.,/%*+-]|\$[({]\w+[)}]|gcomm://|tcp://|:-?\d+M?\b|:autoextend|::)*$")
});

fn has_word(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

pub(super) fn is_in_vocabulary(word: &str) -> bool {
    has_word(VOCABULARY, &word.to_ascii_lowercase())
}

pub(super) fn is_number(text: &str) -> bool {
    NUMBER.is_match(text)
}

/// Whether a text tells nothing wherever it stands: a switch, a variable's name, or well-known words.
pub(super) fn is_harmless_anywhere(text: &str) -> bool {
    let mut words = text.split(['/', '.', '-', '_']).filter(|it| !it.is_empty());
    SWITCH_OR_REFERENCE.is_match(text) || words.all(is_in_vocabulary)
}

pub(super) fn is_harmless_field(name: &str, value: &str) -> bool {
    let is_listed = has_word(FIELDS, name) || FIELD_ENDS.split(' ').any(|end| name.ends_with(end));
    is_listed
        && !value
            .trim_start_matches("CN=")
            .replace("@sha256:", "")
            .contains(['@', '?', '=', '\n'])
}

/// Whether a label or an annotation is harmless.
pub(super) fn is_harmless_metadata(name: &str, value: &str) -> bool {
    let is_listed = has_word(METADATA_NAMES, name)
        || METADATA_PREFIXES.split(' ').any(|it| name.starts_with(it));
    !is_secret_name(name)
        && (is_harmless_anywhere(value) || is_listed && !value.contains(['@', '?', '=', ' ', '"']))
}

/// The name of an option or a variable in the form of the lists above.
pub(super) fn normalize_setting(name: &str) -> String {
    let name = name
        .trim_start_matches('-')
        .to_ascii_lowercase()
        .replace(['-', '.'], "_");
    let prefixes = ["loose_", "mariadb_", "mysql_"].into_iter();
    prefixes
        .fold(name.as_str(), |name, it| name.trim_start_matches(it))
        .to_owned()
}

pub(super) fn is_server_option(name: &str) -> bool {
    (normalize_setting(name).split_once('_'))
        .is_some_and(|(first, _)| has_word(OPTION_FAMILIES, first))
}

/// Whether the value of an option or a variable is harmless. Both its name and its form must be.
pub(super) fn is_harmless_setting(name: &str, value: &str) -> bool {
    let name = normalize_setting(name);
    let last_word = name.rsplit('_').next().unwrap_or_default();
    if SWITCH_OR_REFERENCE.is_match(value) {
        true
    } else if name.ends_with("ssl_key") || has_word(PATH_WORDS, last_word) && value.starts_with('/')
    {
        value.starts_with('/') && NAMES.is_match(value)
    } else if has_word(NAMED_SETTINGS, &name) {
        NAMES.is_match(value) && !(last_word == "user" && value.contains(':'))
    } else if is_secret_name(&name) {
        false
    } else {
        let may_be_number = is_server_option(&name) || has_word(NUMBER_WORDS, last_word);
        may_be_number && is_number(value) || is_harmless_anywhere(value)
    }
}

use serde_json::json;

use super::settings::SettingField::{Database, Password, User};
use super::settings::find_connections;
use super::*;
use crate::passwords::SecretText;
use crate::passwords::environment::{ContainerEnvironment, DataKind, DataObject, ReferencedData};

/// The most complete connection in `NAME=VALUE` words. The ConfigMap `files` is mounted at `/run`.
fn connection(variables: &str, running: &[(&str, &str)]) -> Option<ClientSettings> {
    let pairs = variables.split(' ').filter_map(|it| it.split_once('='));
    let container = json!({
        "name": "web",
        "env": Vec::from_iter(pairs.map(|(name, value)| json!({"name": name, "value": value}))),
        "volumeMounts": [{"name": "files", "mountPath": "/run"}],
    });
    let pod_spec = json!({"volumes": [{"name": "files", "configMap": {"name": "files"}}]});
    let mut data = ReferencedData::default();
    let files = DataObject {
        kind: DataKind::ConfigMap,
        name: "files".to_owned(),
    };
    data.objects
        .insert(files, Fact::Known(json!({"data": {"pw": "p@w\n"}})));
    let running = running
        .iter()
        .map(|(key, value)| ((*key).to_owned(), SecretText::new(*value)))
        .collect();
    let environment = ContainerEnvironment {
        pod_spec: &pod_spec,
        container: &container,
        data: &mut data,
        running: None,
    };
    find_connections(environment, &running)
        .into_iter()
        .max_by_key(|it| it.fields.len())
}

#[test]
fn the_variables_of_common_applications_are_understood() {
    for variables in [
        "WORDPRESS_DB_HOST=h:7 WORDPRESS_DB_USER=u WORDPRESS_DB_PASSWORD_FILE=/run/pw WORDPRESS_DB_NAME=d",
        "MYSQL_HOST=h:7 MYSQL_USER=u MYSQL_PASSWORD=p@w MYSQL_DATABASE=d REDIS_HOST=r SMTP_PASSWORD=x",
        "database__connection__host=h database__connection__port=7 database__connection__user=u database__connection__password=p@w database__connection__database=d",
        "DB_CONNECTION=mysql DB_HOST=h DB_PORT=7 DB_USERNAME=u DB_PASSWORD=p@w DB_DATABASE=d APP_URL=http://a",
        "DB_HOST=h DB_PORT=7 DB_USER=u FILE__DB_PASS=/run/pw DB_DATABASE=d",
        "GITEA__database__HOST=h:7 GITEA__database__USER=u GITEA__database__PASSWD__FILE=/run/pw GITEA__database__NAME=d",
        "MATOMO_DATABASE_HOST=h:7 MATOMO_DATABASE_USERNAME=u MATOMO_DATABASE_PASSWORD=p@w MATOMO_DATABASE_DBNAME=d",
        "PHOTOPRISM_DATABASE_SERVER=h:7 PHOTOPRISM_DATABASE_USER=u PHOTOPRISM_DATABASE_PASSWORD=p@w PHOTOPRISM_DATABASE_NAME=d",
        "PHOTOPRISM_DATABASE_DSN=u:p@w@tcp(h:7)/d?parseTime=true",
        "MARIADB_HOST=h MARIADB_PORT_NUMBER=7 WORDPRESS_DATABASE_USER=u WORDPRESS_DATABASE_PASSWORD=p@w WORDPRESS_DATABASE_NAME=d WORDPRESS_PASSWORD=x",
        "SPRING_DATASOURCE_URL=jdbc:mariadb://h:7/d SPRING_DATASOURCE_USERNAME=u SPRING_DATASOURCE_PASSWORD=p@w",
        "JDBC_URL=jdbc:mysql://h:7/d?user=u&password=p@w",
        "P=p%40w DATABASE_URL=mysql+pymysql://u:$(P)@h:7/d?charset=utf8",
        "DB_CONNECTION_STRING=Server=h;Port=7;Uid=u;Pwd=p@w;Database=d",
    ] {
        let found = connection(variables, &[]).expect(variables);
        assert_eq!(found.address(), Ok(("h".to_owned(), 7)), "{variables}");
        assert_eq!(
            [User, Password, Database].map(|it| found.text(it)),
            ["u", "p@w", "d"].map(Ok),
            "{variables}"
        );
    }
}

#[test]
fn connections_to_other_products_are_ignored() {
    for variables in [
        "MONGODB_HOST=h",
        "DATABASE_URL=postgres://u:p@h/d",
        "DB_CONNECTION=sqlite DB_HOST=h",
        "SMTP_HOST=h",
    ] {
        assert!(connection(variables, &[]).is_none(), "{variables}");
    }
}

#[test]
fn no_part_of_a_password_is_taken_for_a_field_that_is_shown() {
    for url in [
        "mysql://u:12/SECRET?x@h/d",
        "mysql://u:a@SECRET?b@h/d",
        "jdbc:mysql://h/d;password=a@SECRET",
        "jdbc:mysql://h/d&password=SECRET",
        "mysql://u:${SECRET}@h/d",
    ] {
        let found = connection(&format!("DATABASE_URL={url}"), &[]).unwrap();
        assert!(
            found.address().is_err() && found.text(Database).is_err(),
            "{url}"
        );
    }
}

#[test]
fn a_running_container_supplies_what_only_it_has() {
    let variables = "DB_HOST=$(DB_SERVICE_HOST) DB_PASSWORD_FILE=/vault/pw";
    assert!(connection(variables, &[]).unwrap().text(Password).is_err());

    let running = [
        ("DB_HOST", "10.0.0.1"),
        ("DB_PORT", "tcp://10.0.0.1:3306"),
        ("DB_USER", "u"),
        ("/vault/pw", "p"),
    ];
    let found = connection(variables, &running).unwrap();
    assert_eq!(found.address(), Ok(("10.0.0.1".to_owned(), 3306)));
    assert_eq!(
        [User, Password].map(|it| found.text(it)),
        ["u", "p"].map(Ok)
    );
}

#[test]
fn a_client_is_named_by_its_kind() {
    assert_eq!(
        "shop/Deployment.apps/web"
            .parse::<ClientName>()
            .unwrap()
            .to_string(),
        "shop/deploy/web"
    );
    for text in [
        "web",
        "svc/web",
        "deploy/",
        "../deploy/web",
        "a/b/deploy/web",
    ] {
        assert!(text.parse::<ClientName>().is_err(), "{text}");
    }
}

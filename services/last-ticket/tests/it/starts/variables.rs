//! A command ignores environment variables meant for another one, and reports those that it uses.

use testkit::{DEADLINE, Program, binary};
use tokio::process::Command;

use super::startup_error;
use crate::support::console::ShopConsole;
use crate::support::{free_ports, program};

/// Returns the variables that Kubernetes would inject for Services named after the shop's components. Some
/// collide with the shop's own, such as `GATEWAY_PORT`.
fn service_links() -> Vec<(String, &'static str)> {
    let names =
        "GATEWAY INVENTORY BILLING CHECKOUT BOXOFFICE LOCK LOCK_NODE LOCK_CLIENT LOCKCTL LOADTEST REDIS PG";
    let links = [
        ("PORT", "tcp://127.0.0.1:80"),
        ("PORT_80_TCP", "tcp://127.0.0.1:80"),
        ("PORT_80_TCP_ADDR", "127.0.0.1"),
        ("SERVICE_HOST", "127.0.0.1"),
        ("SERVICE_PORT", "80"),
    ];
    names
        .split(' ')
        .flat_map(|name| links.map(|(suffix, value)| (format!("{name}_{suffix}"), value)))
        .collect()
}

/// Builds a space-separated command line, with the [`service_links`] in its environment.
fn command(line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = testkit::command(binary(words.next().unwrap()));
    command.args(words).envs(service_links());
    command
}

#[tokio::test]
async fn a_subcommand_ignores_the_variables_of_the_main_command() {
    let invalid_variables =
        ["PORT", "CHECKOUT_PORTS", "STRATEGY", "SESSION_TTL_MS", "LOCK_NODE_ID"].map(|name| (name, "?"));
    let dir = tempfile::tempdir().unwrap();
    for line in [
        "last-ticket lab",
        "last-ticket exercise",
        "last-ticket completions fish",
        "lock-node completions fish",
        "lockctl completions fish",
        "loadtest completions fish",
    ] {
        let output = command(line).envs(invalid_variables).current_dir(&dir).output().await.unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }

    let mut gateway = command("last-ticket gateway --listen 127.0.0.1:0");
    gateway.envs(invalid_variables).env("PRESENTER_TOKEN_FILE", "not-mounted").current_dir(&dir);
    Program::spawn("gateway", gateway).unwrap().ready(DEADLINE).await;
}

#[tokio::test]
async fn the_whole_shop_ignores_a_service_link_but_not_a_mistyped_port() {
    // This strategy makes startup fail right after the settings are parsed.
    let mut shop = command("last-ticket --strategy row");
    let error = startup_error(&mut shop).await;
    assert!(error.contains("PostgreSQL"), "{error}");

    let output = shop.env("GATEWAY_PORT", "84o1").output().await.unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("--gateway-port"), "{output:?}");
}

#[tokio::test]
async fn an_error_names_the_variable_of_another_project() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    for mut command in [program::command(dir.path(), &ports), command("last-ticket inventory")] {
        command.env("DATABASE_URL", "mysql://blog:hunter2@127.0.0.1/blog").current_dir(&dir);
        let error = startup_error(&mut command).await;
        assert!(error.contains("from the variable DATABASE_URL"), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }

    for (name, value) in [("PORT", "web"), ("LOG_FORMAT", "pretty"), ("STRATEGY", "rolling")] {
        let output = command("last-ticket").env(name, value).current_dir(&dir).output().await.unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains(&format!("variable {name}")), "{output:?}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn the_start_message_names_the_variables_and_where_the_data_goes() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = program::command(dir.path(), &ports);
    command.env("DATABASE_URL", format!("sqlite://{}/blog", dir.path().display()));
    // The flag `--port` wins over PORT, an empty variable counts as not set, and a path is not a public URL.
    command.env("PORT", "3000").env("REDIS_URL", "").env("PUBLIC_URL", "/app");
    let shop = ShopConsole::start_quiet(&mut command).await;

    let names: Vec<_> = shop.text_after("variables in use").split(", ").collect();
    assert!(names.contains(&"DATABASE_URL"), "{names:?}");
    assert!(!names.contains(&"PORT"), "{names:?}");
    assert!(!names.contains(&"REDIS_URL"), "{names:?}");

    let (file, rest) = shop.text_after("sqlite://").split_once(" and ").unwrap();
    assert!(std::path::Path::new(file).exists(), "{}", shop.message);
    assert!(rest.contains("DATABASE_URL"), "{}", shop.message);
}

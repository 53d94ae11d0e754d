//! [`Stopped`]: a shop whose databases a test can delete, back up and restore.

use std::fs;

use last_ticket::{Shop, ShopConfig};
use testkit::TestDb;
use tokio_util::sync::CancellationToken;

use super::{SERVICES, suggested_setting};
use crate::support::ApiClient;
use crate::support::client::{cart, send_retrying};

/// A stopped one-process shop, whose databases can be set aside.
pub(super) struct Stopped<'a> {
    pub(super) config: ShopConfig,
    pub(super) db: &'a TestDb,
}

impl<'a> Stopped<'a> {
    pub(super) fn new(dir: &std::path::Path, db: &'a TestDb) -> Self {
        let mut config = ShopConfig::on_free_ports(dir).unwrap();
        config.database_url = Some(db.url().to_owned()).filter(|url| !url.starts_with("sqlite:"));
        Self { config, db }
    }

    pub(super) async fn start(&self) -> Result<(Shop, ApiClient), String> {
        let started = Shop::start(self.config.clone(), CancellationToken::new()).await;
        Ok((started.map_err(|error| format!("{error:#}"))?, ApiClient::at(&self.config.ports)))
    }

    /// Starts the shop, sells a ticket of a new event to `buyer`, and stops.
    pub(super) async fn sell_to(&self, buyer: &str) {
        let (shop, api) = self.start().await.unwrap();
        api.event(buyer, 1).await;
        send_retrying(api.purchase("k", &cart(buyer, "card_ok", &[buyer]))).await.is(201);
        shop.stop().await.unwrap();
    }

    /// Checks that the shop does not start, and names exactly these services. Returns the suggested setting.
    pub(super) async fn assert_refuses(&self, lost: &str) -> Vec<String> {
        self.assert_refuses_because(&format!("another database of {lost},")).await
    }

    /// Checks that the shop does not start, for this reason. Returns the suggested setting.
    pub(super) async fn assert_refuses_because(&self, reason: &str) -> Vec<String> {
        let error = self.start().await.expect_err("the shop must not start");
        assert!(error.contains(reason) && error.contains("restore all four databases"), "{error}");
        vec![suggested_setting(&error).to_owned()]
    }

    /// Copies all four databases.
    pub(super) async fn back_up(&self, backup: &str) {
        for service in SERVICES {
            self.copy(service, &format!("{backup}_{service}")).await;
        }
    }

    pub(super) async fn restore(&self, backup: &str, service: &str) {
        self.copy(&format!("{backup}_{service}"), service).await;
    }

    pub(super) async fn delete(&self, name: &str) {
        if self.config.database_url.is_some() {
            self.db.end_sessions().await;
            return self.db.administer(&[&format!("drop database if exists {{db}}_{name}")]).await;
        }
        for file in self.files(name) {
            _ = fs::remove_file(file);
        }
    }

    /// Moves the database `from` to the name `to`, and deletes what was there.
    pub(super) async fn rename(&self, from: &str, to: &str) {
        self.copy(from, to).await;
        self.delete(from).await;
    }

    async fn copy(&self, from: &str, to: &str) {
        self.delete(to).await;
        if self.config.database_url.is_some() {
            return self
                .db
                .administer(&[&format!("create database {{db}}_{to} template {{db}}_{from}")])
                .await;
        }
        for (from, to) in self.files(from).into_iter().zip(self.files(to)).filter(|(from, _)| from.exists()) {
            fs::copy(from, to).unwrap();
        }
    }

    fn files(&self, name: &str) -> [std::path::PathBuf; 3] {
        ["db", "db-wal", "db-shm"].map(|suffix| self.config.data_dir.join(format!("{name}.{suffix}")))
    }
}

//! Runs the whole shop (all services and the lock cluster) inside the test process, for tests that need their
//! own shop but kill no process.

use std::path::{Path, PathBuf};

use kit_text::Secret;
use last_ticket::{Shop, ShopConfig};
use testkit::TestDb;
use tokio_util::sync::CancellationToken;

use super::{ApiClient, free_ports};

/// A running shop. End the test with [`AllInOne::stop`], which checks that it stops cleanly.
pub(crate) struct AllInOne {
    shop: Shop,
    pub(crate) api: ApiClient,
    data_dir: PathBuf,
    /// Keeps the temporary folder until the shop is dropped.
    _dir: tempfile::TempDir,
    db: Option<TestDb>,
}

impl AllInOne {
    pub(crate) async fn on_sqlite() -> Self {
        Self::start(None, |_| {}).await
    }

    /// Starts a shop on SQLite with adjusted settings.
    pub(crate) async fn with_config(adjust: impl FnOnce(&mut ShopConfig)) -> Self {
        Self::start(None, adjust).await
    }

    pub(crate) async fn in_database(db: TestDb) -> Self {
        Self::start(Some(db), |_| {}).await
    }

    /// Returns `None` if there is no PostgreSQL.
    pub(crate) async fn on_postgres() -> Option<Self> {
        Some(Self::in_database(testkit::postgres().await?).await)
    }

    /// Starts a shop whose lock cluster requires this token.
    pub(crate) async fn with_lock_token(lock_token: Secret) -> Self {
        Self::with_config(|config| config.lock_token = Some(lock_token)).await
    }

    /// Starts a shop with adjusted settings, on `db` or else on temporary SQLite files.
    pub(crate) async fn start(db: Option<TestDb>, adjust: impl FnOnce(&mut ShopConfig)) -> Self {
        super::init_logging();
        service_kit::limits::raise_nofile();
        let dir = tempfile::tempdir().unwrap();

        // On SQLite, use `db`'s folder, so that `TestDb::url_for` points at the services' files.
        let db_url = db.as_ref().map(TestDb::url);
        let sqlite_file = db_url.and_then(|url| url.strip_prefix("sqlite://"));
        let sqlite_dir = sqlite_file.and_then(|file| Path::new(file).parent());
        let data_dir = sqlite_dir.unwrap_or(dir.path()).to_owned();
        let postgres_url = if sqlite_file.is_some() { None } else { db_url };

        let mut config = ShopConfig {
            data_dir: data_dir.clone(),
            ports: free_ports(),
            database_url: postgres_url.map(str::to_owned),
            ..service_kit::args::defaults()
        };
        adjust(&mut config);

        let api = ApiClient::at(&config.ports);
        let shop = Shop::start(config, CancellationToken::new()).await.expect("the shop starts");
        Self { shop, api, data_dir, _dir: dir, db }
    }

    /// Returns the database that the shop was started with. Panics if none was given.
    pub(crate) fn db(&self) -> &TestDb {
        self.db.as_ref().expect("the shop was started with a `TestDb`")
    }

    pub(crate) fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    pub(crate) async fn stop(self) {
        self.shop.stop().await.expect("the shop stops cleanly");
    }
}

//! The `lab` and `workshop` commands: delegates to the `labs` crate, and starts the shops that labs need.

use std::path::PathBuf;
use std::process::ExitCode;

use futures::future::BoxFuture;
use labs::OwnShop;
pub use labs::workshop::WorkshopArgs;
pub use labs::{COULD_NOT_RUN, LabArgs};
use tokio_util::sync::CancellationToken;

use crate::{Shop, ShopConfig};

/// Runs a lab, or lists them all. The exit status is 0 if the lab showed its effect, 1 if it did not, and 3
/// if it could not run.
pub async fn run(args: LabArgs) -> ExitCode {
    labs::run(args, start_shop).await
}

/// Leads a learner through the labs and the exercises. Returns the exit status: 0, or 3 if it could not run.
pub async fn workshop(args: WorkshopArgs) -> ExitCode {
    labs::workshop::run(args, start_shop).await
}

/// Starts a shop for one lab, on free ports. The `labs` crate cannot do so, because this crate depends on it.
fn start_shop(data_dir: PathBuf) -> BoxFuture<'static, anyhow::Result<Box<dyn OwnShop>>> {
    Box::pin(async move {
        let config = ShopConfig::on_free_ports(&data_dir)?;
        let shop = Shop::start(config, CancellationToken::new()).await?;
        Ok(Box::new(shop) as Box<dyn OwnShop>)
    })
}

impl OwnShop for Shop {
    fn box_office(&self) -> String {
        Shop::box_office(self)
    }

    fn checkout_flags(&self) -> Vec<String> {
        let ShopConfig { data_dir, ports, .. } = &self.resources.config;
        let url_list = |ports: &[u16]| {
            ports.iter().map(|port| format!("http://127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
        };
        vec![
            format!("--database-url={}", service_db::sqlite_url(&data_dir.join("checkout.db"))),
            format!("--inventory-urls={}", url_list(&ports.inventory)),
            format!("--billing-urls={}", url_list(&ports.billing)),
            format!("--lock-urls={}", url_list(&ports.lock_clients)),
        ]
    }

    fn stop(self: Box<Self>) -> BoxFuture<'static, anyhow::Result<()>> {
        Box::pin(Shop::stop(*self))
    }
}

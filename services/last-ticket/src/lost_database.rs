//! Warns if one of the shop's SQLite files is missing or empty, although the others have sales.
//!
//! This happens after an incomplete restore. The shop would create the missing database and run normally, but
//! without checkout's idempotency keys, for example, it would charge a retry again.

use service_db::SqliteContents;

use crate::ShopConfig;

/// Logs a warning for each missing or empty file. Must run before the services create their schemas.
pub(crate) async fn warn(config: &ShopConfig) {
    let mut lost_files = Vec::new();
    let mut has_sales = false;

    // Each service, and a table that has rows after a sale.
    let databases = [
        (config.gateway().service, "entry"),
        (config.inventory(0).service, "hold"),
        (config.billing(0).service, "payment"),
        (config.checkout(0).service, "purchase"),
    ];
    for (service, sales_table) in databases {
        let url = service.database_url.trim();
        if !url.starts_with("sqlite:") {
            return;
        }
        match SqliteContents::of(url, sales_table).await {
            Ok(SqliteContents::NoSchema(file)) => lost_files.push(file),
            Ok(SqliteContents::Rows) => has_sales = true,
            // The table has no rows, or the file is unreadable, which the service itself reports.
            _ => {}
        }
    }

    if !has_sales {
        return;
    }
    for file in lost_files {
        tracing::warn!(
            "{} is missing or empty, but the shop's other databases have sales. It is recreated empty, so a \
             retry may be charged twice, or a seat sold twice. If you restored a backup, stop the shop and \
             copy all of the backup's *.db* files into an empty data folder, including any -wal files, \
             which hold recent sales. Otherwise run the full audit: GET /v1/audit",
            file.display()
        );
    }
}

//! Backward compatibility with the data of all releases, and the interface of the last one.
//!
//! To add a release, record it by running `tests/releases/make` with its programs, and add a line at the end
//! of this file.

mod crlf;
pub(crate) mod data;
mod interface;
mod interrupted;
mod reports;

use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// A release, named by its folder in `tests/releases`.
#[derive(Clone, Copy)]
pub(crate) struct Release(pub(crate) &'static str);

impl Release {
    fn file(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").join(self.0).join(name)
    }

    /// Unpacks an archive into a new folder.
    fn unpack(self, name: &str) -> TempDir {
        let archive = self.file(&format!("{name}.tar.gz"));
        let dir = tempfile::tempdir().unwrap();
        let status =
            testkit::blocking_command("tar").arg("-xzf").arg(&archive).current_dir(&dir).status().unwrap();
        assert!(status.success(), "cannot unpack {}", archive.display());
        dir
    }
}

/// Defines a module with the tests of one release.
macro_rules! release {
    ($module:ident, $folder:literal) => {
        mod $module {
            use super::*;

            testkit::for_each_engine! {
                on_postgres: #[ignore = "slow"];

                async fn the_shop_continues(db: testkit::TestDb) {
                    let (dir, config) = data::stored_shop(Release($folder), &db).await;
                    data::assert_shop_continues(dir.path(), config).await;
                }
            }

            #[tokio::test]
            async fn a_lock_node_keeps_its_locks_and_restores_its_backup() {
                data::assert_node_continues(Release($folder).unpack("lock-node").path()).await;
            }
        }
    };
}

release!(format_1_v0_1_0, "format-1-v0.1.0");
release!(format_2_v0_1_0, "format-2-v0.1.0");
release!(format_3_v0_2_0, "format-3-v0.2.0");
release!(format_4_v0_3_0, "format-4-v0.3.0");
release!(format_5_v0_4_0, "format-5-v0.4.0");
release!(format_6_v0_5_0, "format-6-v0.5.0");
release!(format_7_v0_6_0, "format-7-v0.6.0");
release!(format_8_v0_7_0, "format-8-v0.7.0");
release!(format_9_v0_8_0, "format-9-v0.8.0");
release!(format_10_v0_9_0, "format-10-v0.9.0");
release!(format_11_v0_10_0, "format-11-v0.10.0");
release!(format_12_v0_11_0, "format-12-v0.11.0");
release!(format_13_v0_12_0, "format-13-v0.12.0");
release!(format_14_v0_13_0, "format-14-v0.13.0");
release!(format_15_v0_14_0, "format-15-v0.14.0");
release!(format_16_v0_15_0, "format-16-v0.15.0");
release!(format_17_v0_16_0, "format-17-v0.16.0");

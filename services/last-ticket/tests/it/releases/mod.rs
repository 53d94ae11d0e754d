//! Today's programs against what earlier releases stored and offered. `tests/releases/make` has recorded
//! that.
//!
//! To add a release, run `tests/releases/make` with its programs, and add a line at the end of this file.

pub(crate) mod data;
mod interface;
mod interrupted;
mod line_ends;

use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// A release, named by its commit.
#[derive(Clone, Copy)]
pub(crate) struct Release(pub(crate) &'static str);

impl Release {
    fn file(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/releases").join(self.0).join(name)
    }

    /// Unpacks an archive into a new folder.
    fn unpack(self, name: &str) -> TempDir {
        let (archive, dir) = (self.file(&format!("{name}.tar.gz")), tempfile::tempdir().unwrap());
        let tar =
            testkit::blocking_command("tar").arg("-xzf").arg(&archive).current_dir(&dir).status().unwrap();
        assert!(tar.success(), "cannot unpack {}", archive.display());
        dir
    }
}

macro_rules! release {
    ($module:ident, $commit:literal $(, interface: #[$interface:meta])?) => {
        mod $module {
            use super::*;

            testkit::for_each_engine! {
                on_postgres: #[thorough::only];

                async fn the_shop_continues(db: testkit::TestDb) {
                    let (dir, config) = data::stored_shop(Release($commit), &db).await;
                    data::assert_shop_continues(dir.path(), config).await;
                }
            }

            #[tokio::test]
            async fn a_lock_node_keeps_its_locks_and_restores_its_backup() {
                data::assert_node_continues(Release($commit).unpack("lock-node").path()).await;
            }

            $(#[$interface])?
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn no_route_or_field_is_gone() {
                interface::no_route_or_field_is_gone(Release($commit)).await;
            }

            $(#[$interface])?
            #[test]
            fn no_flag_or_variable_is_gone() {
                interface::no_flag_or_variable_is_gone(Release($commit));
            }
        }
    };
}

// The newest release has the routes and flags of all others, so the quick run compares only those.
release!(of_432e785, "432e785", interface: #[thorough::only]);
release!(of_77b3d8f, "77b3d8f", interface: #[thorough::only]);
release!(of_70437ec, "70437ec", interface: #[thorough::only]);
release!(of_138fb7f, "138fb7f", interface: #[thorough::only]);
release!(of_f5e0f62, "f5e0f62", interface: #[thorough::only]);
release!(of_66f674d, "66f674d", interface: #[thorough::only]);
release!(of_6293b5d, "6293b5d", interface: #[thorough::only]);
release!(of_a53a03f, "a53a03f", interface: #[thorough::only]);
release!(of_6bdbf38, "6bdbf38");

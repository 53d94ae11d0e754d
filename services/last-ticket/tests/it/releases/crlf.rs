//! A release built from a clone with CRLF line endings stored different migration checksums. Its data must
//! load too.

use testkit::TestDb;

use super::Release;
use super::data::{assert_shop_continues, execute, stored_shop};

/// The `sha384sum` of the gateway's first migration with CRLF, for each database engine.
struct Checksums {
    sqlite: &'static str,
    postgres: &'static str,
}

const FORMAT_1_CHECKSUMS: Checksums = Checksums {
    sqlite: "725356f52e1d14969dd14fb209aa33e892af780266921dce\
             4d3eb65b76cfc1151100883142f99dded00e946a8ad35c57",
    postgres: "f546a98218f136bcc5176c60566899f349ca77ba5ffece19\
               214981a6e7fe0d972ec764fd34065a4a8cdcf31110d581cf",
};

const FORMAT_3_CHECKSUMS: Checksums = Checksums {
    sqlite: "cadced37a8c5e69f279bf297807475ae888295320b86c9bb\
             77d3d0e02734f785e49aeb214961442eacfb5b4ebb73ac88",
    postgres: "20347afbd632a29606a580ad20e37c03ae9b92b9079660aa\
               7745c5b58641423b08534aa0f1a1980859c8f0b32694239b",
};

testkit::for_each_engine! {
    #[ignore = "slow"]
    async fn the_first_release_with_crlf_is_converted(db: TestDb) {
        assert_opens(Release("format-1-v0.1.0"), FORMAT_1_CHECKSUMS, &db).await;
    }

    #[ignore = "slow"]
    async fn a_later_release_with_crlf_continues(db: TestDb) {
        assert_opens(Release("format-3-v0.2.0"), FORMAT_3_CHECKSUMS, &db).await;
    }
}

/// Writes the CRLF checksum into a release's recorded data, and checks that the shop still runs on it.
async fn assert_opens(release: Release, checksums: Checksums, db: &TestDb) {
    let Checksums { sqlite, postgres } = checksums;
    let (dir, config) = stored_shop(release, db).await;
    let checksum = match config.database_url {
        None => format!("x'{sqlite}'"),
        Some(_) => format!("decode('{postgres}', 'hex')"),
    };
    let edit = format!("update _sqlx_migrations set checksum = {checksum} where version = 1");
    execute(&config, "gateway", &edit).await.unwrap();

    assert_shop_continues(dir.path(), config).await;
}

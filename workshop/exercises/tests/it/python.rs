//! The Python helper library, `shop.py`: `with shop.lock(…)` works as in the real lock client.

use crate::support::{COULD_NOT_RUN, Folder};

/// Leaves a `with` block by a return, an exception and an exit, and prints each time whether a lock is still
/// held. Then it enters one grant twice, which must fail.
const WITH_BLOCKS_PROGRAM: &str = "
import shop
def leave(how):
    with shop.lock('a', 'b', wait=5) as grant:
        print(grant, grant.fencing_token, grant.is_lost(), end=' ')
        return how()
for how in (int, lambda: shop.lock('a', wait=0), shop.sys.exit):
    try:
        leave(how)
    except (shop.LockTimeout, SystemExit) as error:
        print(type(error).__name__, end=' ')
    print(shop.holds('a') or shop.holds('b'))
used = shop.lock('a')
with used, used:
    pass
";

#[test]
#[ignore = "slow"]
fn a_block_releases_its_locks_however_it_ends() {
    let Some(folder) = Folder::with_python_starters() else { return };
    folder.write("mine.py", WITH_BLOCKS_PROGRAM);

    // Each line shows the grant, its token, `is_lost()`, the exception if any, and whether a lock remains.
    folder
        .run("1 -- python3 mine.py")
        .shows(
            COULD_NOT_RUN,
            "| 1 1 False False\n  | 2 2 False LockTimeout False\n  | 3 3 False SystemExit False\n",
        )
        .shows(COULD_NOT_RUN, "RuntimeError: Call shop.lock for each block");
}

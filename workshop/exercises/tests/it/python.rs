//! The Python helper library, `shop.py`: `with shop.lock(…)` works as in the real lock client, even in a
//! folder from an earlier release.

use crate::support::{COULD_NOT_RUN, Folder, NOT_SOLVED, SUCCESS};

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

/// Returns an earlier release's `shop.py`, with the comments of one language.
fn old_helper(kept_marker: &str, dropped_marker: &str) -> String {
    let lines = include_str!("old_helper.txt").split_inclusive('\n');
    lines.filter(|line| !line.contains(dropped_marker)).collect::<String>().replace(kept_marker, "#")
}

#[thorough::only]
#[test]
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

#[thorough::only]
#[test]
fn an_old_helper_is_updated_unless_the_learner_has_changed_it() {
    let Some(folder) = Folder::with_python_starters() else { return };
    folder.write("mine.py", "import shop\nwith shop.lock('gala'): pass");

    // Judging a program updates the helper.
    folder.write("shop.py", &old_helper("# en:", "# es:"));
    folder.run("1 -- python3 mine.py").shows(NOT_SOLVED, "unlock");

    // So does `init`, even with CRLF line endings. The comments stay in Spanish.
    folder.write("shop.py", &old_helper("# es:", "# en:").replace('\n', "\r\n"));
    folder.run("init").shows(SUCCESS, "updated shop.py");
    assert!(folder.read("shop.py").contains("un bloque `with`"));

    // A helper that the learner has edited is left alone.
    let changed = old_helper("# en:", "# es:") + "MINE = 1\n";
    folder.write("shop.py", &changed);
    folder.run("1 -- python3 mine.py").shows(COULD_NOT_RUN, "needs a newer shop.py");
    assert_eq!(folder.read("shop.py"), changed);
}

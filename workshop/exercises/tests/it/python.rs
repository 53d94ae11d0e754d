//! `with shop.lock(…)` works as in the real Python client, also in the folder of an earlier release.

use crate::support::Folder;

const BLOCKS: &str = "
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

fn old_helper(own: &str, foreign: &str) -> String {
    let lines = include_str!("old_helper.txt").split_inclusive('\n');
    lines.filter(|line| !line.contains(foreign)).collect::<String>().replace(own, "#")
}

#[thorough::only]
#[test]
fn a_block_releases_its_locks_however_it_ends() {
    let Some(folder) = Folder::with_python_starters() else { return };
    folder.write("mine.py", BLOCKS);
    folder
        .run("1 -- python3 mine.py")
        .shows(3, "| 1 1 False False\n  | 2 2 False LockTimeout False\n  | 3 3 False SystemExit False\n")
        .shows(3, "RuntimeError: Call shop.lock for each block");
}

#[thorough::only]
#[test]
fn an_old_helper_is_updated_unless_the_learner_has_changed_it() {
    let Some(folder) = Folder::with_python_starters() else { return };
    folder.write("mine.py", "import shop\nwith shop.lock('gala'): pass");
    folder.write("shop.py", &old_helper("# en:", "# es:"));
    folder.run("1 -- python3 mine.py").shows(1, "unlock");

    folder.write("shop.py", &old_helper("# es:", "# en:").replace('\n', "\r\n"));
    folder.run("init").shows(0, "updated shop.py");
    assert!(folder.read("shop.py").contains("un bloque `with`"));

    let changed = old_helper("# en:", "# es:") + "MINE = 1\n";
    folder.write("shop.py", &changed);
    folder.run("1 -- python3 mine.py").shows(3, "needs a newer shop.py");
    assert_eq!(folder.read("shop.py"), changed);
}

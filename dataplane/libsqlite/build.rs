//! Compiles the source that `libsqlite3-sys` bundles, with the options that the server needs and with a
//! counter of visited rows. It also reports to the authorizer the uses of tables that SQLite leaves out.
//!
//! SQLite has no such counter. Its own option for this, `SQLITE_ENABLE_STMT_SCANSTATUS`, reads the
//! processor's clock twice for each instruction, and misses triggers and `count(*)`. The build fails if a new
//! release of SQLite no longer has a line that [`ADDITIONS`] names.
//!
//! The result is linked as a whole archive, so the linker takes no symbol from the copy that `libsqlite3-sys`
//! compiles. `.cargo/config.toml` makes that copy empty, to save its build time.

use std::path::PathBuf;
use std::{env, fs};

const OPTIONS: &str = "-DSQLITE_DEFAULT_FOREIGN_KEYS=1 -DSQLITE_DEFAULT_MEMSTATUS=0 -DSQLITE_ENABLE_API_ARMOR \
    -DSQLITE_ENABLE_BATCH_ATOMIC_WRITE -DSQLITE_ENABLE_COLUMN_METADATA -DSQLITE_ENABLE_DBSTAT_VTAB \
    -DSQLITE_ENABLE_FTS3 -DSQLITE_ENABLE_FTS3_PARENTHESIS -DSQLITE_ENABLE_FTS5 -DSQLITE_ENABLE_GEOPOLY \
    -DSQLITE_ENABLE_MATH_FUNCTIONS -DSQLITE_ENABLE_PREUPDATE_HOOK -DSQLITE_ENABLE_RTREE \
    -DSQLITE_MAX_EXPR_DEPTH=1000 -DSQLITE_OMIT_LOAD_EXTENSION -DSQLITE_SOUNDEX -DSQLITE_TEMP_STORE=1 \
    -DSQLITE_THREADSAFE=1 -DSQLITE_USE_URI -DHAVE_ISNAN -DHAVE_LOCALTIME_R -DHAVE_USLEEP=1";

/// Statements that SQLite runs by itself, to load the schema or inside a module, do not count.
const HEAD: &str = "#define VISIT(N) (db->nVisited += db->nVdbeExec==1 && !db->init.busy ? (N) : 0)
#define ASK(CODE, T) if( T ) sqlite3AuthCheck(pParse, CODE, T->zName, 0, 0)\n";

/// `src/lib.rs` describes these functions.
const TAIL: &str = "sqlite3_uint64 orion_rows_visited(sqlite3 *db){ return db->nVisited; }
int orion_is_nested(sqlite3 *db){
  Parse *p = db->pParse ? sqlite3ParseToplevel(db->pParse) : 0;
  return db->nVdbeExec>0 || (p && (p->nested || p->pOuterParse));
}\n";

/// Each text, how often the source has it, and what is added after it.
const ADDITIONS: [(&str, usize, &str); 12] = [
    (
        "\n  sqlite3VtabMakeWritable(pParse, pTab);",
        1,
        " ASK(101, pTab);",
    ),
    // The codes are `USES_TABLE` and `MAY_DELETE` of `src/lib.rs`.
    (
        "\n      pFrom->pSTab = pTab = sqlite3LocateTableItem(pParse, 0, pFrom);",
        1,
        " ASK(100, pTab);",
    ),
    (
        "\n      case OE_Replace: {\n        /* If there are DELETE triggers",
        1,
        " */ ASK(101, pTab); /*",
    ),
    ("\n        assert( onError==OE_Replace );", 1, " ASK(101, pTab);"),
    (
        "\n      sqlite3VtabMakeWritable(pParse, pTab);",
        2,
        " ASK(101, pTab);",
    ),
    ("\n  int nVdbeExec;", 1, " u64 nVisited;"),
    // A seek in a range, and a lookup by rowid.
    ("\n      goto seek_not_found;\n    }\n  }", 1, " VISIT(1);"),
    ("\n  pC->seekResult = res;", 1, " VISIT(1);"),
    // The first or the last row, and each further one.
    ("\n  pC->nullRow = (u8)res;", 2, " VISIT(1);"),
    ("\n    p->aCounter[pOp->p5]++;", 1, " VISIT(1);"),
    ("\n  rc = pModule->xNext(pCur->uc.pVCur);", 1, " VISIT(1);"),
    (
        "\n    rc = sqlite3BtreeCount(db, pCrsr, &nEntry);",
        1,
        " VISIT(nEntry);",
    ),
];

fn main() {
    let folder =
        |name| PathBuf::from(env::var_os(name).expect("cargo and libsqlite3-sys name their folders"));
    let source = fs::read_to_string(folder("DEP_SQLITE3_INCLUDE").join("sqlite3.c"));
    let mut source = source.expect("libsqlite3-sys bundles SQLite's source");
    for (text, times, addition) in ADDITIONS {
        assert_eq!(
            source.matches(text).count(),
            times,
            "SQLite's source has changed at {text:?}"
        );
        source = source.replace(text, &[text, addition].concat());
    }
    let file = folder("OUT_DIR").join("sqlite3.c");
    fs::write(&file, [HEAD, &source, TAIL].concat()).expect("the build's folder is writable");
    cc::Build::new()
        .file(file)
        .flags(OPTIONS.split_whitespace())
        .debug(false)
        .warnings(false)
        .link_lib_modifier("+whole-archive")
        .compile("orion_sqlite3");
}

//! Compiles the source that `libsqlite3-sys` bundles, with the options that the server needs and with these
//! additions:
//!
//! - A counter of visited rows. SQLite's own option for this, `SQLITE_ENABLE_STMT_SCANSTATUS`, reads the
//!   processor's clock twice for each instruction, and misses triggers and `count(*)`.
//! - Reports to the authorizer of the uses of tables that SQLite leaves out.
//! - Calls of the progress handler during long operations.
//! - Functions and table functions that are registered when a statement first names them.
//! - Triggers that only check.
//! - Larger blocks for the rollback journal in memory.
//! - Pages that a reader shares with the node's cache.
//! - A `VACUUM` that keeps all rowids, and neither reads nor journals the pages that it replaces.
//! - A note of whether a failed statement has kept its changes.
//! - BEFORE triggers that change the new row, and a function that makes its statement a write.
//! - A callback that chooses the rowids which an INSERT generates.
//! - A size limit for the polygons that are compared.
//! - A statement that fails if one of its values could not be bound.
//!
//! The build fails if a new release of SQLite no longer has a line that an [`Addition`] names.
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

/// A text, how often the source has it, and what is added after it. `src/head.c` has the macros.
type Addition = (&'static str, usize, &'static str);

/// The codes are `USES_TABLE`, `MAY_DELETE` and `BUILDS_INDEX` of `src/lib.rs`.
const USES_OF_TABLES: [Addition; 6] = [
    (
        "\n  if( sqlite3AuthCheck(pParse, SQLITE_REINDEX, pIndex->zName, 0,\n      db->aDb[iDb].zDbSName ) ){\n    return;\n  }",
        1,
        " ASK(102, pTab);",
    ),
    (
        "\n  sqlite3VtabMakeWritable(pParse, pTab);",
        1,
        " ASK(101, pTab);",
    ),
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
];

const VISITED_ROWS: [Addition; 7] = [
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

/// SQLite calls the progress handler only at the jumps of a program. One function call can take the product of
/// two lengths, and a program without a jump can have thousands of calls or comparisons.
const LONG_OPERATIONS: [Addition; 13] = [
    ("\n  int nVdbeExec;", 1, " u64 nSteps;"),
    (
        "\n  (*pCtx->pFunc->xSFunc)(pCtx, pCtx->argc, pCtx->argv);/* IMP: R-24505-23230 */",
        1,
        " for(i=0; i<pCtx->argc; i++) db->nSteps += STEPS_OF(pCtx->argv[i]); \
          if( pCtx->isError==SQLITE_INTERRUPT || (!pCtx->isError && IS_OVER(db, 0)) ){ \
            pCtx->isError = 0; rc = SQLITE_INTERRUPT; goto abort_due_to_error; }",
    ),
    (
        "\n    res = sqlite3MemCompare(pIn3, pIn1, pOp->p4.pColl);",
        1,
        " if( IS_OVER(db, STEPS_OF(pIn1)) ){ rc = SQLITE_INTERRUPT; goto abort_due_to_error; }",
    ),
    // LIKE and GLOB. Each attempt at a match reads the pattern at most once.
    (
        "\n  u8 noCase;            /* true to ignore case differences */",
        1,
        " sqlite3_context *pCall; int nPattern;",
    ),
    (
        "\n  zB = sqlite3_value_text(argv[0]);\n  zA = sqlite3_value_text(argv[1]);",
        1,
        " backupInfo = *pInfo; pInfo = &backupInfo; pInfo->pCall = context; pInfo->nPattern = nPat;",
    ),
    (
        "\n  const u8 *zEscaped = 0;          /* One past the last escaped input char */",
        1,
        " if( pInfo->pCall && CALL_IS_OVER(pInfo->pCall, pInfo->nPattern) ) return SQLITE_NOWILDCARDMATCH;",
    ),
    // trim, unhex and json_patch
    (
        "\n        if( i>=nChar ) break;",
        2,
        " if( CALL_IS_OVER(context, i) ) break;",
    ),
    (
        "\n        if( !strContainsChar(zPass, nPass, ch) ) goto unhex_null;",
        1,
        " if( CALL_IS_OVER(pCtx, nPass) ) goto unhex_null;",
    ),
    (
        "\n    iTCursor = iTStart;",
        1,
        " if( IS_OVER(pTarget->db, pTarget->nBlob) ) return JSON_MERGE_OVER;",
    ),
    (
        "\n    if( rc==JSON_MERGE_OK ){\n      jsonReturnParse(ctx, pTarget);",
        1,
        " }else if( rc==JSON_MERGE_OVER ){ ctx->isError = SQLITE_INTERRUPT;",
    ),
    // FTS5's list of the matches in a row, its snippet, and FTS4's matchinfo
    (
        "\n        if( iBest<0 ) break;",
        1,
        " if( orionFts5IsOver(pCsr, nIter) ){ rc = SQLITE_INTERRUPT; break; }",
    ),
    (
        "\n  sqlite3_int64 iEnd = (sqlite3_int64)iPos + nToken;\n\n  rc = pApi->xInstCount(pFts, &nInst);",
        1,
        " if( rc==SQLITE_OK && orionFts5IsOver(pFts, nInst) ) rc = SQLITE_INTERRUPT;",
    ),
    (
        "\n      if( fts3LcsIteratorAdvance(pAdv) ) nLive--;",
        1,
        " if( IS_OVER(((Fts3Table*)pCsr->base.pVtab)->db, pInfo->nPhrase) ){ \
            rc = SQLITE_INTERRUPT; goto matchinfo_lcs_out; }",
    ),
];

/// Each registered function takes memory in its connection, so most are registered on demand.
const ON_DEMAND: [Addition; 4] = [
    (
        "\n  int nVdbeExec;",
        1,
        " int nClientExec; int (*xNeeded)(sqlite3*, const char*, int);",
    ),
    (
        "\n  /* If the createFlag parameter is true and the search did not reveal an",
        1,
        " */ if( !createFlag && !pBest && orionAddFunction(db, zName) ) \
            return sqlite3FindFunction(db, zName, nArg, enc, 0); /*",
    ),
    (
        "\n      Module *pMod = (Module*)sqlite3HashFind(&db->aModule, zName);",
        1,
        " if( !pMod && orionAsk(db, zName, ASK_MODULE) ) pMod = sqlite3HashFind(&db->aModule, zName);",
    ),
    // A window function with a fixed frame takes that of `lag` or of `ntile`.
    (
        "\n      for(i=0; i<ArraySize(aUp); i++){",
        1,
        " if( aUp[i].zFunc==lagName || aUp[i].zFunc==ntileName ) \
            if( orionAsk(db, pFunc->zName, ASK_FRAME)==(aUp[i].zFunc==lagName ? 1 : 2) ) \
              aUp[i].zFunc = pFunc->zName;",
    ),
];

/// `src/lib.rs` describes `orion_triggers_check_only`. SQLite codes the actions of foreign keys as triggers too.
const CHECKING_TRIGGERS: [Addition; 3] = [
    ("\n  int nVdbeExec;", 1, " u8 bCheckOnly;"),
    (
        "\n  for(pStep=pStepList; pStep; pStep=pStep->pNext){",
        1,
        " if( db->bCheckOnly && pStep->op!=TK_SELECT && !IsView(pParse->pTriggerTab) ) continue;",
    ),
    // RAISE(IGNORE) only ends its trigger.
    (
        "\n      if( pExpr->affExpr==OE_Ignore ){",
        1,
        " if( pParse->db->bCheckOnly ) sqlite3VdbeAddOp0(v, OP_Halt);",
    ),
];

/// The journal of a one-row insert has two pages. It takes one allocation instead of nine.
const JOURNAL: [Addition; 1] = [("\n#define MEMJOURNAL_DFLT_FILECHUNKSIZE 1024", 1, " * 9")];

/// The VFS discards all writes of a transaction that fails, and a failed `VACUUM` clears the pager's cache.
/// So nothing needs the old pages. The page is dirty when SQLite's own code asks for it, and thus still
/// cached.
const VACUUM: [Addition; 1] = [(
    "\n    if( iDest==PENDING_BYTE_PAGE(p->pDest->pBt) ) continue;",
    1,
    " if( !p->pDestDb && iDest>1 && nSrcPgsz==nDestPgsz && IS_ORIONS(pDestPager) ){ \
        rc = sqlite3PagerGet(pDestPager, iDest, &pDestPg, PAGER_GET_NOCONTENT); \
        if( rc==SQLITE_OK ) rc = sqlite3PagerWrite(pDestPg); \
        sqlite3PagerUnref(pDestPg); \
        if( rc!=SQLITE_OK ) break; }",
)];

/// The VFS lends its pages through `xFetch`, whatever `PRAGMA mmap_size` says. A page that the connection has
/// in its own cache is found faster there.
const SHARED_PAGES: [Addition; 2] = [
    (
        "\n    sz = pPager->szMmap;",
        1,
        " if( IS_ORIONS(pPager) ) sz = 1;",
    ),
    (
        "\n  if( bMmapOk && iFrame==0 ){\n    void *pData = 0;",
        1,
        " if( (*ppPage = sqlite3PagerLookup(pPager, pgno))!=0 ) return SQLITE_OK;",
    ),
];

/// `src/lib.rs` describes `ASSIGN` and `WRITE`.
const ROUTINES: [Addition; 9] = [
    (
        "\n      pDef = sqlite3FindFunction(db, zId, nFarg, enc, 0);",
        1,
        " if( orionCodeFunction(pParse, pExpr, target) ) return target;",
    ),
    (
        "\n        Select *pSelect = sqlite3SelectDup(db, pStep->pSelect, 0);",
        1,
        " orionMarkAssignments(pSelect);",
    ),
    (
        "\ncase OP_Param: {           /* out2 */\n  VdbeFrame *pFrame;\n  Mem *pIn;",
        1,
        " if( pOp->p3 ){ pFrame = p->pFrame; pIn = &aMem[pOp->p2]; Deephemeralize(pIn); \
         if( sqlite3VdbeMemCopy(&pFrame->aMem[pOp->p1 + pFrame->aOp[pFrame->pc].p1], pIn) ) goto no_mem; break; }",
    ),
    // An INSERT shows such a trigger a missing rowid as NULL, and stores the row that the trigger leaves.
    (
        "\n      sqlite3VdbeAddOp2(v, OP_Integer, -1, regCols);",
        2,
        " if( orionAssigns(pTrigger, TK_INSERT) ) sqlite3VdbeAddOp2(v, OP_Null, 0, regCols);",
    ),
    (
        "\n      sqlite3VdbeAddOp1(v, OP_MustBeInt, regCols); VdbeCoverage(v);",
        1,
        " if( orionAssigns(pTrigger, TK_INSERT) ) sqlite3VdbeChangeToNoop(v, sqlite3VdbeCurrentAddr(v)-1);",
    ),
    (
        "\n        pTab, regCols-pTab->nCol-1, onError, endOfLoop);",
        1,
        " if( orionAssigns(pTrigger, TK_INSERT) ) sqlite3VdbeAddOp3(v, OP_Copy, regCols, regRowid, pTab->nNVCol);",
    ),
    (
        "\n      sqlite3VdbeAddOp2(v, OP_Null, 0, regIns);\n    }",
        1,
        " if( pTab->iPKey>=0 && orionAssigns(pTrigger, TK_INSERT) ){ \
         int addr = sqlite3VdbeAddOp1(v, OP_NotNull, regRowid); \
         sqlite3VdbeAddOp3(v, OP_NewRowid, iDataCur, regRowid, regAutoinc); sqlite3VdbeJumpHere(v, addr); \
         sqlite3VdbeAddOp1(v, OP_MustBeInt, regRowid); sqlite3MayAbort(pParse); }else",
    ),
    // An UPDATE also sets the columns that its triggers assign. Those do not count for UPDATE OF.
    (
        "\n  pTrigger = sqlite3TriggersExist(pParse, pTab, TK_UPDATE, pChanges, &tmask);",
        1,
        " if( pTrigger && !orionWiden(pParse, pTabList, pTrigger, &pChanges) ) goto update_cleanup;",
    ),
    (
        "\n  if( pIdList==0 || pEList==0 ) return 1;\n  for(e=0; e<pEList->nExpr; e++){",
        1,
        " if( pEList->a[e].fg.bNoExpand ) continue;",
    ),
];

/// `orion_on_rowid` in `src/lib.rs` describes the callback. `ROUTINES` adds one of the places that generate a
/// rowid, so it must come first.
const ROWIDS: [Addition; 6] = [
    (
        "\n  int nVdbeExec;",
        1,
        " i64 (*xRowid)(void*, const char*, i64); void *pRowidArg;",
    ),
    (
        "sqlite3VdbeAddOp3(v, OP_NewRowid, iDataCur, regRowid, regAutoinc);",
        4,
        " orionMarkRowid(v, pTab);",
    ),
    (
        "\n      addr1 = sqlite3VdbeAddOp2(v, OP_NewRowid, iDest, regRowid);",
        1,
        " orionMarkRowid(v, pDest);",
    ),
    (
        "\n  int cnt;               /* Counter to limit the number of searches */",
        1,
        " i64 iSequence = 0;",
    ),
    // The counter of AUTOINCREMENT never goes down, and does not count a rowid that the callback has
    // replaced.
    (
        "\n      if( v<pMem->u.i+1 ){\n        v = pMem->u.i + 1;\n      }",
        1,
        " iSequence = pMem->u.i;",
    ),
    (
        "\n      pMem->u.i = v;\n    }\n#endif",
        1,
        "\n if( pOp->p4type==P4_TABLE && db->xRowid && !pC->useRandomRowid ){ \
           rc = orionChooseRowid(db, pOp->p4.pTab, pC->uc.pCursor, &v); \
           if( rc ) goto abort_due_to_error; \
           if( pOp->p3 ) pMem->u.i = MAX(iSequence, v); }",
    ),
];

/// These comparisons are quadratic in the number of vertices, and would run for days on the largest values.
const POLYGONS: [Addition; 2] = [
    (
        "\nstatic void geopolyWithinFunc(\n  sqlite3_context *context,\n  int argc,\n  sqlite3_value **argv\n){",
        1,
        " if( orionRefusePolygons(context, argv) ) return;",
    ),
    (
        "\nstatic void geopolyOverlapFunc(\n  sqlite3_context *context,\n  int argc,\n  sqlite3_value **argv\n){",
        1,
        " if( orionRefusePolygons(context, argv) ) return;",
    ),
];

/// A text or blob that exceeds the limit on values or on memory leaves its parameter NULL. The modules of
/// virtual tables often ignore that error, and would store the NULL in place of a part of their index. The
/// parameter therefore gets a value that is too big for any limit, and that fails the statement which reads it.
const FAILED_BINDINGS: [Addition; 1] = [(
    "\n      if( rc ){\n        sqlite3Error(p->db, rc);",
    1,
    " sqlite3VdbeMemSetZeroBlob(pVar, 0x7fffffff);",
)];

/// SQLite's `VACUUM` renumbers the rows of a table that has neither an INTEGER PRIMARY KEY nor an index. The
/// change feed, blob handles and synced clients name such rows by their rowids.
const STABLE_ROWIDS: [Addition; 1] = [(
    "\n    }else if( pDest->pIndex==0",
    1,
    " && !(db->mDbFlags & DBFLAG_Vacuum)",
)];

/// `src/lib.rs` describes `orion_failure_kept_changes`. A statement ends after those that it has run.
const FAILURES: [Addition; 2] = [
    ("\n  int nVdbeExec;", 1, " u8 eFailure;"),
    (
        "\n  p->eVdbeState = VDBE_HALT_STATE;",
        1,
        " if( p->rc ) db->eFailure = p->errorAction;",
    ),
];

fn main() {
    let folder =
        |name| PathBuf::from(env::var_os(name).expect("cargo and libsqlite3-sys name their folders"));
    let source = fs::read_to_string(folder("DEP_SQLITE3_INCLUDE").join("sqlite3.c"));
    let mut source = source.expect("libsqlite3-sys bundles SQLite's source");
    for (text, times, addition) in [
        &USES_OF_TABLES[..],
        &VISITED_ROWS,
        &LONG_OPERATIONS,
        &ON_DEMAND,
        &CHECKING_TRIGGERS,
        &JOURNAL,
        &VACUUM,
        &STABLE_ROWIDS,
        &FAILURES,
        &SHARED_PAGES,
        &ROUTINES,
        &ROWIDS,
        &POLYGONS,
        &FAILED_BINDINGS,
    ]
    .concat()
    {
        assert_eq!(
            source.matches(text).count(),
            times,
            "SQLite's source has changed at {text:?}"
        );
        source = source.replace(text, &[text, addition].concat());
    }
    let file = folder("OUT_DIR").join("sqlite3.c");
    let parts = [include_str!("src/head.c"), &source, include_str!("src/tail.c")];
    fs::write(&file, parts.concat()).expect("the build's folder is writable");
    cc::Build::new()
        .file(file)
        .flags(OPTIONS.split_whitespace())
        .debug(false)
        .warnings(false)
        .link_lib_modifier("+whole-archive")
        .compile("orion_sqlite3");
}

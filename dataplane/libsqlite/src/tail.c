/* Follows SQLite's source. lib.rs describes the public functions, and head.c the others. */

sqlite3_uint64 orion_rows_visited(sqlite3 *db){
  return db->nVisited;
}

int orion_is_nested(sqlite3 *db){
  Parse *p = db->pParse ? sqlite3ParseToplevel(db->pParse) : 0;
  return db->nVdbeExec>0 || (p && (p->nested || p->pOuterParse));
}

static int orionIsOver(sqlite3 *db){
  db->nSteps = 0;
  return AtomicLoad(&db->u1.isInterrupted) || (db->xProgress && db->xProgress(db->pProgressArg));
}

static int orionFts5IsOver(void *pCursor, int nSteps){
  Fts5Table *pTable = (Fts5Table*)((Fts5Cursor*)pCursor)->base.pVtab;
  return IS_OVER(pTable->pConfig->db, nSteps);
}

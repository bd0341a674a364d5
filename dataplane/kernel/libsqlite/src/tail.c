/* Follows SQLite's source. lib.rs describes the public functions, and head.c the others. */

sqlite3_uint64 orion_rows_visited(sqlite3 *db){
  return db->nVisited;
}

int orion_is_nested(sqlite3 *db){
  Parse *p = db->pParse ? sqlite3ParseToplevel(db->pParse) : 0;
  return db->nVdbeExec>db->nClientExec || (p && (p->nested || p->pOuterParse));
}

static int orionIsOver(sqlite3 *db){
  db->nSteps = 0;
  return AtomicLoad(&db->u1.isInterrupted) || (db->xProgress && db->xProgress(db->pProgressArg));
}

static int orionFts5IsOver(void *pCursor, int nSteps){
  Fts5Table *pTable = (Fts5Table*)((Fts5Cursor*)pCursor)->base.pVtab;
  return IS_OVER(pTable->pConfig->db, nSteps);
}

int orion_is_over(sqlite3 *db, sqlite3_uint64 nSteps){
  return IS_OVER(db, nSteps);
}

void orion_prepare_for_client(sqlite3 *db, int isOn){
  db->nClientExec = isOn ? db->nVdbeExec : 0;
}

void orion_on_demand(sqlite3 *db, int (*xNeeded)(sqlite3*, const char*, int)){
  db->xNeeded = xNeeded;
}

/* The callback is off while it runs, because a registration looks for the name too. */
static int orionAsk(sqlite3 *db, const char *zName, int eQuestion){
  int (*xNeeded)(sqlite3*, const char*, int) = db->xNeeded;
  int answer;
  if( xNeeded==0 ) return 0;
  db->xNeeded = 0;
  answer = xNeeded(db, zName, eQuestion);
  db->xNeeded = xNeeded;
  return answer;
}

static int orionAddFunction(sqlite3 *db, const char *zName){
  FuncDef *p;
  if( sqlite3HashFind(&db->aFunc, zName) || !orionAsk(db, zName, ASK_FUNCTION) ) return 0;
  p = sqlite3HashFind(&db->aFunc, zName);
  if( p && orionAsk(db, zName, ASK_FRAME) ) p->funcFlags |= SQLITE_FUNC_WINDOW;
  return p!=0;
}

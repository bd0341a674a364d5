/* Follows SQLite's source. lib.rs describes the public functions, and head.c the others. */

sqlite3_uint64 orion_rows_visited(sqlite3 *db){
  return db->nVisited;
}

int orion_failure_kept_changes(sqlite3 *db){
  return db->eFailure==OE_Fail;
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

void orion_triggers_check_only(sqlite3 *db, int isOn){
  db->bCheckOnly = isOn!=0;
  sqlite3ExpirePreparedStatements(db, 0);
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

/* The value of Expr.iTable in a call that may assign. Anywhere else, a register could still refer to the
** value that the call replaces. */
#define MAY_ASSIGN (-77)

static int orionIsAssignments(Select *p){
  int i;
  if( !p || p->pPrior || p->pWhere || p->pGroupBy || p->pHaving || p->pOrderBy || p->pLimit ) return 0;
  if( (p->pSrc && p->pSrc->nSrc) || (p->selFlags & SF_Distinct) ) return 0;
  for(i=0; i<p->pEList->nExpr; i++){
    Expr *pCall = p->pEList->a[i].pExpr, *pColumn;
    if( !pCall || pCall->op!=TK_FUNCTION || sqlite3StrICmp(pCall->u.zToken, "orion_assign") ) return 0;
    if( ExprHasProperty(pCall, EP_TokenOnly|EP_Leaf) || !pCall->x.pList || pCall->x.pList->nExpr!=2 ) return 0;
    pColumn = pCall->x.pList->a[0].pExpr;
    if( !pColumn || pColumn->op!=TK_DOT || !pColumn->pRight || pColumn->pRight->op!=TK_ID ) return 0;
  }
  return 1;
}

static void orionMarkAssignments(Select *p){
  int i;
  if( !orionIsAssignments(p) ) return;
  for(i=0; i<p->pEList->nExpr; i++) p->pEList->a[i].pExpr->iTable = MAY_ASSIGN;
}

static int orionCodeFunction(Parse *pParse, Expr *pCall, int target){
  Expr *pColumn;
  Table *pTab = pParse->pTriggerTab;
  if( sqlite3StrICmp(pCall->u.zToken, "orion_write")==0 ) sqlite3BeginWriteOperation(pParse, 1, 0);
  if( pCall->iTable!=MAY_ASSIGN || !pTab ) return 0;
  pColumn = pCall->x.pList->a[0].pExpr;
  if( pColumn->op!=TK_TRIGGER || pColumn->iTable!=1 ) return 0;
  /* An UPDATE has chosen its plan by whether the rowid changes. */
  if( pColumn->iColumn<0 && pParse->eTriggerOp!=TK_INSERT ) return 0;
  sqlite3ExprCode(pParse, pCall->x.pList->a[1].pExpr, target);
  sqlite3VdbeAddOp3(pParse->pVdbe, OP_Param,
    pTab->nCol + 2 + sqlite3TableColumnToStorage(pTab, pColumn->iColumn), target, 1);
  return 1;
}

static ExprList *orionAssignments(Trigger *p, int op){
  TriggerStep *pStep;
  if( p->op!=op || p->tr_tm!=TRIGGER_BEFORE || p->bReturning ) return 0;
  for(pStep=p->step_list; pStep; pStep=pStep->pNext){
    if( pStep->op==TK_SELECT && !pStep->pNext && orionIsAssignments(pStep->pSelect) ) return pStep->pSelect->pEList;
  }
  return 0;
}

static int orionAssigns(Trigger *p, int op){
  for(; p; p=p->pNext) if( orionAssignments(p, op) ) return 1;
  return 0;
}

static int orionWiden(Parse *pParse, SrcList *pTabList, Trigger *p, ExprList **ppChanges){
  sqlite3 *db = pParse->db;
  SrcItem *pItem = &pTabList->a[0];
  const char *zTable = pItem->zAlias ? pItem->zAlias : pItem->pSTab->zName;
  for(; p; p=p->pNext){
    ExprList *pCalls = orionAssignments(p, TK_UPDATE);
    int i, j;
    if( !pCalls || !checkColumnOverlap(p->pColumns, *ppChanges) ) continue;
    for(i=0; i<pCalls->nExpr; i++){
      const char *zColumn = pCalls->a[i].pExpr->x.pList->a[0].pExpr->pRight->u.zToken;
      ExprList *pChanges = *ppChanges;
      for(j=0; j<pChanges->nExpr && sqlite3_stricmp(pChanges->a[j].zEName, zColumn); j++){}
      if( j<pChanges->nExpr ) continue;
      *ppChanges = pChanges = sqlite3ExprListAppend(pParse, pChanges,
        sqlite3PExpr(pParse, TK_DOT, sqlite3Expr(db, TK_ID, zTable), sqlite3Expr(db, TK_ID, zColumn)));
      if( db->mallocFailed ) return 0;
      pChanges->a[j].zEName = sqlite3DbStrDup(db, zColumn);
      pChanges->a[j].fg.bNoExpand = 1;
      if( db->mallocFailed ) return 0;
    }
  }
  return 1;
}

static int orionRefusePolygons(sqlite3_context *pCall, sqlite3_value **apPolygon){
  int i;
  for(i=0; i<2; i++){
    int eType = sqlite3_value_type(apPolygon[i]);
    if( (eType==SQLITE_TEXT || eType==SQLITE_BLOB) && sqlite3_value_bytes(apPolygon[i])>(128<<10) ){
      sqlite3_result_error_toobig(pCall);
      return 1;
    }
  }
  return 0;
}

void orion_on_rowid(sqlite3 *db, i64 (*xRowid)(void*, const char*, i64), void *pArg){
  db->xRowid = xRowid;
  db->pRowidArg = pArg;
}

static void orionMarkRowid(Vdbe *v, Table *pTab){
  if( pTab->pSchema!=v->db->aDb[0].pSchema ) return;
  if( sqlite3_strnicmp(pTab->zName, "sqlite_", 7)==0 || sqlite3_strnicmp(pTab->zName, "_orion_", 7)==0 ) return;
  sqlite3VdbeAppendP4(v, pTab, P4_TABLE);
}

/* OP_Insert would overwrite a row that has the rowid. */
static int orionChooseRowid(sqlite3 *db, Table *pTab, BtCursor *pCursor, i64 *piRowid){
  int rc = SQLITE_OK, isFree = 1;
  i64 iChosen = db->xRowid(db->pRowidArg, pTab->zName, *piRowid);
  if( iChosen<*piRowid ) rc = sqlite3BtreeTableMoveto(pCursor, iChosen, 0, &isFree);
  if( isFree ){
    *piRowid = iChosen;
  }else{
    db->xRowid(db->pRowidArg, 0, iChosen);
  }
  return rc;
}

/* Precedes SQLite's source. build.rs inserts the uses of these macros. */

/* Counts visited rows, also those of the statements that a function or a module runs. Loading the schema does
** not count. */
#define VISIT(N) (db->nVisited += db->init.busy ? 0 : (N))

/* Reports the use of a table to the authorizer. */
#define ASK(CODE, T) if( T ) sqlite3AuthCheck(pParse, CODE, T->zName, 0, 0)

/* Counts N steps inside one operation, and is true if the statement must end. A step is about one byte of
** work, so the progress handler runs every 0.1 to 1 ms. */
#define IS_OVER(DB, N) (((DB)->nSteps += (N)) > (1<<18) && orionIsOver(DB))

/* The same in an SQL function. Its result is then ignored. */
#define CALL_IS_OVER(CTX, N) (IS_OVER((CTX)->pOut->db, N) && ((CTX)->isError = SQLITE_INTERRUPT))

/* The steps that it takes to read a value. */
#define STEPS_OF(MEM) ((MEM)->flags & (MEM_Str|MEM_Blob) ? (MEM)->n : 0)

/* Whether a pager's files belong to the VFS of replicated databases. */
#define IS_ORIONS(PAGER) (strcmp((PAGER)->pVfs->zName, "orion")==0)

/* A result of jsonMergePatch() that SQLite does not use. */
#define JSON_MERGE_OVER 99

/* The questions of orion_on_demand(), as in lib.rs. */
#define ASK_FUNCTION 0
#define ASK_MODULE 1
#define ASK_FRAME 2

struct sqlite3;
static int orionAsk(struct sqlite3*, const char*, int);
static int orionAddFunction(struct sqlite3*, const char*);
static int orionIsOver(struct sqlite3*);
static int orionFts5IsOver(void*, int);

struct Expr; struct ExprList; struct Parse; struct Select; struct SrcList; struct Trigger;
/* Codes a call of orion_assign() and returns true, or notes a call of orion_write(). */
static int orionCodeFunction(struct Parse*, struct Expr*, int);
/* Lets the items of a trigger's step assign, if it has nothing but calls of orion_assign(). */
static void orionMarkAssignments(struct Select*);
/* Whether a BEFORE trigger in the list has such a step for this kind of write. */
static int orionAssigns(struct Trigger*, int);
/* Adds `c = c` to the changes of an UPDATE for each column that its triggers assign. */
static int orionWiden(struct Parse*, struct SrcList*, struct Trigger*, struct ExprList**);

struct sqlite3_context; struct sqlite3_value;
/* Fails the call and returns true if one of its two polygons has more than 128 KiB. */
static int orionRefusePolygons(struct sqlite3_context*, struct sqlite3_value**);

struct BtCursor; struct Table; struct Vdbe;
/* Lets the callback choose the rowid of the OP_NewRowid that was just coded, unless the table is SQLite's, the
** server's or temporary. */
static void orionMarkRowid(struct Vdbe*, struct Table*);
/* Replaces the next rowid of a table with the callback's, if no row has that. */
static int orionChooseRowid(struct sqlite3*, struct Table*, struct BtCursor*, long long*);

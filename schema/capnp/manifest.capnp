# The manifest of a data directory: which tables exist and which segment files are theirs. Together they are the state
# of the directory at one moment; the log has what came later.
@0xd6f0a2b7c4183e55;

using Segment = import "segment.capnp";

struct Manifest {
  sequence @0 :UInt64;       # one more with every commit
  nextTableId @1 :UInt64;
  nextSegmentId @2 :UInt64;
  tables @3 :List(Table);
  views @4 :List(View);
  firstLog @5 :UInt64;       # the log file with the records after this state; those of a smaller number are done with
  term @6 :UInt64;
  pending @7 :List(Data);    # transactions that are prepared, and decisions: bodies of records of the log
  checksum @8 :UInt64;       # of the body of the last record
}

enum BitmapIndex {
  auto @0;
  declared @1;
  none @2;
  extended @3;               # Column.index has it. Earlier versions do not know it, and so refuse a table whose rules they would ignore
}

# How a column gets a value where a statement gives none.
enum Computed {
  no @0;                     # it has its initial value
  default @1;                # `expression`, for each row
  generated @2;              # `expression` of the row's other columns, always
  numbered @3;               # the next number of the sequence that `expression` names
  numberedZero @4;           # the same, also where a statement gives 0
}

struct Column {
  name @0 :Text;
  type @1 :Segment.ColumnType;
  nullable @2 :Bool;
  bitmapIndex @3 :BitmapIndex;
  sqlType @4 :Text;          # as declared, e.g. VARCHAR(25)
  number @5 :UInt32;         # which column of the stored rows it is; of no meaning if the table's nextColumn is 0
  initial @6 :Data;          # its value in rows from before it was there: a constant blob; empty: NULL
  index @7 :BitmapIndex;     # if bitmapIndex is `extended`
  computed @8 :Computed;
  expression @9 :Text;       # in SQL
  nestedType @10 :Text;      # unused
  seriesTimestamp @11 :Bool; # the default time argument of time series functions
}

struct Table {
  id @0 :UInt64;
  name @1 :Text;
  columns @2 :List(Column);
  shardKey @3 :List(UInt32); # ordinals of columns
  sortKey @4 :List(UInt32);
  reference @5 :Bool;
  partitions @6 :List(Partition);
  uniqueKeys @7 :List(UniqueKey);
  nextColumn @8 :UInt32;     # the number of the next column that is added; 0: columns are numbered by their ordinals
  version @9 :UInt64;        # goes up with every change of the definition
  checks @10 :List(Check);
  required @11 :UInt64;      # a bit for each feature that readers must know: 1 ttl, 2 indexes, 4 native types
  formerNames @12 :List(Text); # that no other table has now; the last one at the end
  state @13 :TableState;
  identity @14 :UInt64;      # the same on all nodes and across renames; 0: none
  ttl @15 :Ttl;              # null: rows do not expire
  indexes @16 :List(UniqueKey); # secondary indexes, which are not unique; `required` has the bit of value 2 if there are any
  revision @17 :UInt64;      # of the previous definition, if only indexes or declarations changed since; 0: version + 1
  collation @18 :Text;       # the default for new text columns; empty: none
  declarations @19 :Declarations; # `required` has the bit of value 64 if a unique key has a prefix
  pipeline @20 :Pipeline;    # the pipeline whose offsets the rows are; `required` then has the bit of value 128
  oneNan @21 :Bool;          # writers give all NaNs in unique keys the same bits
}

# A condition on the rows that some users may read and write.
struct RowPolicy {
  name @0 :Text;
  condition @1 :Text;        # in SQL
  zone @2 :Text;             # the time zone in which it was bound
  restrictive @3 :Bool;      # it is combined with the other policies by AND instead of OR
  grantees @4 :List(Text);   # users and roles
  allExcept @5 :Bool;        # it applies to everyone but the grantees
}

# A continuous load into another table of the database.
struct Pipeline {
  id @0 :UInt64;             # distinguishes it from earlier pipelines of its name
  sql @1 :Text;              # CREATE PIPELINE without secrets; a leading comment names the dialect
  zone @2 :Text;             # the time zone
  secrets @3 :List(Secret);
  target @4 :Text;           # the table that it loads
  columns @5 :List(Text);    # what a statement without a field list stood for at creation
  definer @6 :Text;          # the user whose privileges background batches use
  account @7 :UInt64;        # the catalog version at that user's creation; 0: there were no users
  union {
    stopped @8 :Void;
    running @9 :Void;
    failed @10 :Text;        # the error that stopped it
  }

  struct Secret {
    key @0 :Text;
    value @1 :Text;
  }
}

# A row expires when its value of a column plus an interval is in the past.
struct Ttl {
  column @0 :UInt32;         # an ordinal
  count @1 :UInt32;
  unit @2 :Text;             # SECOND, MINUTE, HOUR, DAY, WEEK, MONTH, QUARTER or YEAR
  zone @3 :Text;             # the time zone; empty: UTC
  since @4 :UInt64;          # when it was set or resumed, in microseconds since the Unix epoch
  paused @5 :Text;           # why expiry is paused; empty: it runs
}

# The part that a table has in a running DDL statement.
enum TableState {
  live @0;
  staged @1;                 # not published yet; recovery drops it
  locked @2;                 # writes are refused; recovery unlocks it
  renaming @3;               # locked, and another table may take its name first
}

# A condition that is not false for any row.
struct Check {
  name @0 :Text;
  condition @1 :Text;        # in SQL
}

struct UniqueKey {
  name @0 :Text;
  columns @1 :List(UInt32);
}

struct Partition {
  segments @0 :List(SegmentEntry);
  firstRow @1 :UInt64;       # the number of the first row in memory
  memory @2 :List(MemoryRows);
  deleted @3 :Data;          # a Roaring bitmap of the numbers of deleted rows in memory
}

# Consecutive rows in memory, as log.capnp has rows.
struct MemoryRows {
  batch @0 :Data;
  body @1 :Data;
  rows @2 :Data;
}

struct SegmentEntry {
  id @0 :UInt64;
  rows @1 :UInt64;
  length @2 :UInt64;         # of the file, in bytes
  footerChecksum @3 :UInt64; # as the file's trailer has it
  deleted @4 :Data;          # a Roaring bitmap of deleted rows; empty: none
  columns @5 :List(UInt32);  # numbers of the file's columns; empty: those of the table as it is defined here
  bases @6 :List(BaseFile);  # of a patched segment, newest first. A column is in the first file that has it. Needs version 5
  patchedAt @7 :UInt64;      # when the first of the values in those files was replaced, in seconds since 1970
}

# The file of another segment with the same rows, from which a patched segment reads columns.
struct BaseFile {
  id @0 :UInt64;
  length @1 :UInt64;
  footerChecksum @2 :UInt64;
  columns @3 :List(UInt32);
  isNew @4 :Bool;            # in the log: the record adds the file
}

struct View {
  name @0 :Text;
  sql @1 :Text;
}

# The parts of a table definition that schema tools read back. Comments and keys refer to columns by name.
struct Declarations {
  comment @0 :Text;
  columnComments @1 :List(NamedText);
  keys @2 :List(DeclaredKey); # those that Table.uniqueKeys and Table.indexes do not describe completely
  foreignKeys @3 :List(ForeignKey);
  options @4 :List(NamedText); # values in SQL
  materializedViews @5 :List(MaterializedView); # Table.required has the bit of value 256 if there are any
  rowPolicies @6 :List(RowPolicy); # Table.required has the bit of value 16384 if there are any
}

# Partial aggregates that are kept for each segment of a table. The view's SQL is in a View of the same name.
struct MaterializedView {
  id @0 :UInt64;
  name @1 :Text;
  shape @2 :Data;            # filters, keys and aggregates; opaque to storage
  columns @3 :List(UInt32);  # the numbers of the columns that the shape reads
  zone @4 :Text;             # the time zone in which it was bound
}

struct NamedText {
  name @0 :Text;
  value @1 :Text;
}

struct DeclaredKey {
  name @0 :Text;
  kind @1 :KeyKind;
  parts @2 :List(KeyPart);
  method @3 :Text;
  parser @4 :Text;
  comment @5 :Text;
  invisible @6 :Bool;
  implicit @7 :Bool;         # created for a foreign key
}

struct KeyPart {
  union {
    column @0 :Text;
    expression @1 :Text;     # in SQL
  }
  prefix @2 :UInt32;         # characters, or bytes of a binary string; 0: the whole value
  descending @3 :Bool;
}

struct ForeignKey {
  name @0 :Text;
  columns @1 :List(Text);
  database @2 :Text;         # of the parent; empty: that of the table
  parent @3 :Text;
  parentColumns @4 :List(Text);
  onDelete @5 :ReferentialAction;
  onUpdate @6 :ReferentialAction;
}

enum KeyKind {
  index @0;
  unique @1;
  unenforced @2;
  unenforcedRely @3;
  fullText @4;
  spatial @5;
}

enum ReferentialAction {
  noAction @0;
  restrict @1;
  cascade @2;
  setNull @3;
  setDefault @4;
}

# What the interfaces of all nodes share.
@0xb7c3a9d05e2f4186;

# The first thing that either side of a connection says. A node answers a newer or older one by the rules of the version: the minor
# version only adds, so the neighbours of one talk to each other; another major version is refused.
struct Hello {
  major @0 :UInt16;
  minor @1 :UInt16;
  secret @2 :Data;           # the cluster's; empty where none is set
}

# The owner of a data directory. Since version 1.9.
struct Identity {
  cluster @0 :UInt64;        # 0: the cluster has no ID yet
  node @1 :UInt64;           # 0: none was assigned
}

# How each side of a connection between nodes introduces itself. Since version 1.9.
struct NodeInfo {
  identity @0 :Identity;
  level @1 :UInt16;          # the feature level of its cluster
  supported @2 :UInt16;      # the highest feature level of its build
}

# Why a call could not be done. Exceptions of the RPC system itself mean that the other side is gone or does not follow the protocol.
struct Failure {
  kind @0 :Kind;
  message @1 :Text;          # for people: names the thing and, where there is one, the way out
  moment @2 :UInt64;         # other than 0: what was asked for is of an earlier moment than this one, the first that can be had
  line @3 :UInt64;           # of the statement's text where the error is, counted from 1; 0: not known
  column @4 :UInt64;         # in that line, in characters counted from 1
  cause @5 :Cause;           # what it is about, where clients choose by it

  enum Kind {
    user @0;                 # change the query or the data
    retryable @1;            # the same may succeed later
    fatal @2;                # neither will help
    cancelled @3;            # somebody asked for it
    memory @4;               # past a limit of memory
    denied @5;               # wrong secret, user, password, or not allowed
    conflict @6;             # another transaction came first: the same may succeed at once
    duplicateKey @7;         # there is a row with the same unique key
    altered @8;              # the call is of another definition of a table than the one that is there: plan it anew
  }

  enum Cause {
    other @0;                # none of these, or a node of an earlier version
    syntax @1;               # the text of a statement cannot be read
    notSupported @2;         # Stoa does not do this
    noTable @3;              # there is no table or view of this name
    tableExists @4;          # there is a table or view of this name
    noColumn @5;             # there is no column of this name
    columnExists @6;         # there are two columns of one name
    ambiguousColumn @7;      # several tables have a column of this name
    noDatabase @8;           # there is no database of this name
    databaseExists @9;       # there is a database of this name
    noFunction @10;          # there is no function of this name
    notGrouped @11;          # a column that is neither grouped by nor aggregated
    valueCount @12;          # as many values as columns are needed
    parameterCount @13;      # as many values as parameters are needed
    severalRows @14;         # a subquery that is used as a value has several rows
    nullValue @15;           # NULL in a column that takes none
    failedCheck @16;         # a row for which a CHECK is false
    divisionByZero @17;      # division by zero
    overflow @18;            # a result beyond the range of its type
    outOfRange @19;          # a value beyond the range of its column
    tooLong @20;             # a text longer than its column
    wrongNumber @21;         # a text that is no number
    wrongValue @22;          # a value that has not the form of its type
    noText @23;              # bytes that are no text
    noQuery @24;             # no statement runs that has this number
    defect @25;              # a defect of Stoa
    wrongType @26;           # a value of a type that an operator or a function does not take
    readOnly @27;            # a write in a read-only session or transaction
    unknownVariable @28;     # a system variable that does not exist
    readOnlyVariable @29;    # a system variable that cannot be set
    wrongSetting @30;        # an invalid value for a system variable
    unknownCharacterSet @31; # an unsupported character set
    unknownTimeZone @32;     # a time zone that does not exist
    rolledBack @33;          # a node failure rolled the transaction back
    rowLocked @34;           # another transaction holds a lock that the statement needs
    rowChanged @35;          # a row that the statement locks was changed after its snapshot
    lockNotAvailable @36;    # a statement with NOWAIT found a locked row
    lockTimeout @37;         # a lock wait timed out
    deadlock @38;            # the transaction is the victim of a deadlock
    statementTimeout @39;    # the statement exceeded its time limit
    maxStatementTime @40;    # the same, where the limit is MariaDB's max_statement_time
    indexExists @41;         # an index or key of this name already exists
    noIndex @42;             # the index or key does not exist
    unsafeUpdate @43;        # sql_safe_updates forbids the statement
    noPrimaryKey @44;        # sql_require_primary_key forbids the table
    readLocked @45;          # the session writes to a table that it has locked for reading
    tooManyRows @46;         # SELECT ... INTO found several rows
    columnCount @47;         # INTO has more or fewer variables than columns
    wrongLockName @48;       # the name of a lock is empty or too long
    columnDenied @49;        # the user lacks a privilege on a column
    accountLocked @50;       # the account cannot log in
    userLimit @51;           # the user has the maximum number of connections
    noRole @52;              # the role does not exist or is not granted
    functionExists @53;      # a function of this name already exists
    globalVariable @54;      # a system variable that only SET GLOBAL can change
    unknownOutcome @55;      # the statement may have taken effect
  }
}

# The outcome of a call that only does something.
struct Done {
  union {
    done @0 :Void;
    failure @1 :Failure;
  }
}

# Where rows of a load came from, as messages say it.
struct RowOrigin {
  file @0 :Text;             # empty: no file
  lines @1 :Bool;            # lines of it, not rows
  first @2 :UInt64;          # the number of the first
  numbers @3 :List(UInt32);  # of each row, counted from `first`, ascending; empty: they follow each other
}

# Rows that a node has for a table of information_schema. A reader finds columns by their names: later versions may have more.
struct Listing {
  union {
    rows @0 :Data;           # an Arrow IPC stream
    failure @1 :Failure;
  }
}

# Takes rows. The next chunk may be sent before the last was answered; a receiver that falls behind answers late.
interface RowSink {
  write @0 (chunk :Data) -> ();  # an Arrow IPC stream; between nodes also packed rows (`Fragment.packed`)
  # No more will come but the rows of `chunk`, if it is not empty; unless this is called, the rows are not complete. Only nodes since
  # version 1.1 look at `chunk`.
  done @1 (chunk :Data) -> ();
}

# What a plan node did.
struct NodeProfile {
  node @0 :UInt32;           # as the plan numbers it
  rows @1 :UInt64;
  batches @2 :UInt64;
  nanos @3 :UInt64;          # summed over threads
  memory @4 :UInt64;         # the most bytes that it held
  scan @5 :ScanProfile;      # absent but for scans
  notes @6 :List(Text);      # strategies and the like
}

struct ScanProfile {
  segments @0 :UInt64;
  segmentsSkipped @1 :UInt64;
  blocks @2 :UInt64;
  blocksSkipped @3 :UInt64;
  blocksByIndex @4 :UInt64;
  rows @5 :UInt64;
  rowsSelected @6 :UInt64;
  valuesDecoded @7 :UInt64;
  bytes @8 :UInt64;          # of the columns that were read, as they are stored; 0: an older node
}

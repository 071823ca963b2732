# What clients ask of a coordinator, and coordinators of each other.
@0xd1a75c0e8b3f2964;

using Admin = import "admin.capnp";
using Common = import "common.capnp";
using Done = Common.Done;
using Failure = Common.Failure;
using RowOrigin = Common.RowOrigin;

# What a coordinator's port offers before it knows who speaks.
interface Gate {
  # A session of a user. `database` may be empty: the one named `stoa`. The hello of a client may have no secret: a connection has one
  # try then, and user and password must be those of a user. `lost`: the client's session before had a transaction open, which was lost with
  # its coordinator: statements fail up to the COMMIT or ROLLBACK that was to end it.
  # `lastResort`: every coordinator has refused the client. One with an outdated catalog then accepts an operator, for diagnostic statements.
  enter @0 (hello :Common.Hello, user :Text, password :Text, database :Text, lost :Bool, lastResort :Bool) -> (result :Entered);
  # Another coordinator; needs the cluster's secret.
  peer @1 (hello :Common.Hello, caller :Common.NodeInfo) -> (result :PeerEntered);
}

struct Entered {
  union {
    session @0 :Session;
    failure @1 :Failure;
  }
  major @2 :UInt16;
  minor @3 :UInt16;
}

struct PeerEntered {
  union {
    peer @0 :Peer;
    failure @1 :Failure;
  }
  minor @2 :UInt16;          # of the coordinator that answers; 0: before version 1.9
  node @3 :Common.NodeInfo;
}

# Statements, prepared ones too, run one after the other in the order in which they were sent; calls may be sent before the last was
# answered. Dropping a call, or the connection, cancels it, whether it runs or waits.
interface Session {
  # Runs statements in order up to the first that fails. `progress`: the answer wants to know how far they are. `statement`: a number that
  # the client chose at random, with the highest bit set, to ask another coordinator with what came of it if this one is lost
  # (`outcome`); 0: it will not ask. Nothing is decided then under a number that the client does not know: the first transaction has this
  # one, and the answer is told of any other before (`deciding`). Who names a number sends the next statement only once it has the result of
  # the last. `whole`: an answer that is small and made at once may come with the result, in `parts`, instead of through `answer`.
  # `open`: whether a transaction is open now. `refused`: nothing was done, as the coordinator is shutting down: ask another one.
  # `packed`, from minor version 8 on: chunks of rows may have any form in which nodes of version 1.8 send rows to each other.
  execute @0 (sql :Text, answer :Answer, progress :Bool, statement :UInt64, whole :Bool, packed :Bool)
      -> (result :Done, open :Bool, refused :Bool, parts :List(Part));
  # Runs a plan, a message of plan.capnp without exchanges: the coordinator optimizes and distributes it.
  executePlan @1 (plan :Data, answer :Answer, progress :Bool, whole :Bool) -> (result :Done, refused :Bool, parts :List(Part));
  # Rows into a table, all or none. `statement`: as of `execute`.
  load @2 (table :Text, statement :UInt64) -> (result :Loading);
  # The columns of a table as an Arrow IPC stream without rows.
  describe @3 (table :Text) -> (result :Described);
  # Names of tables and views, for completion.
  names @4 () -> (names :List(Text));
  # What administers the cluster, as this session's user.
  admin @5 () -> (admin :Admin.Admin);
  # Parses one statement whose open values are each written as `?`. What is prepared ends with the connection, or when it is dropped.
  prepare @6 (sql :Text) -> (result :Prepared);
  # What came of a statement whose coordinator was lost, by its text (of a load: empty) and all numbers that its client knows of it. What
  # was not committed under one of them never will be.
  outcome @7 (sql :Text, transactions :List(UInt64)) -> (result :Outcome, open :Bool);
}

# What came of a statement.
struct Outcome {
  union {
    committed @0 :Void;        # all of it was done
    never @1 :Void;            # it changed nothing, and never will: it can be run again
    unknown @2 :Text;          # why that cannot be found out
    failure @3 :Failure;
  }
}

# What a client hands in to get results. Each call is answered when the client has taken it: this is the back-pressure.
interface Answer {
  columns @0 (stream :Data) -> ();   # a statement's rows follow; an Arrow IPC stream without rows
  rows @1 (chunk :Data) -> ();       # an Arrow IPC stream
  # What a statement without rows says; `plan`: the lines of EXPLAIN. `changed`: how many rows it changed; -1: it is none that does.
  text @2 (text :Text, plan :Bool, changed :Int64 = -1) -> ();
  # How far a query is that takes longer than a second: what is done, and of how much, which may grow. Only if the call asked for it.
  progress @3 (done :UInt64, total :UInt64) -> ();
  # A transaction of this number is about to be decided. It is once this is answered, and not if it fails.
  deciding @4 (transaction :UInt64) -> ();
}

# What one call of `Answer` says.
struct Part {
  union {
    columns @0 :Data;
    rows @1 :Data;
    text @2 :Text;
    plan @3 :Text;
  }
  changed @4 :Int64 = -1;    # with a text: how many rows the statement changed; -1: it is none that does
}

struct Prepared {
  union {
    done :group {
      statement @0 :PreparedStatement;
      parameters @1 :UInt32; # how many values it takes
    }
    failure @2 :Failure;
  }
}

interface PreparedStatement {
  # Runs the statement with a value for each `?`, in their order. The rest is as of `Session.execute`.
  execute @0 (parameters :List(Parameter), answer :Answer, progress :Bool, statement :UInt64, whole :Bool)
      -> (result :Done, open :Bool, refused :Bool, parts :List(Part));
}

# The value of a parameter: as if it stood in the text as a literal.
struct Parameter {
  union {
    null @0 :Void;
    bool @1 :Bool;
    int @2 :Int64;
    float @3 :Float64;
    decimal @4 :Text;        # digits with a sign and a point: -12.50
    string @5 :Text;
    date @6 :Int32;          # days since 1970-01-01
    timestamp @7 :Int64;     # microseconds since 1970-01-01 00:00:00, no time zone
    bytes @8 :Data;
  }
}

struct Loading {
  union {
    load @0 :Load;
    failure @1 :Failure;
  }
}

# Rows on their way into a table. Dropped before `finish`, nothing of them stays.
interface Load {
  # `origin` is for messages; without it the rows follow those before. Its `numbers` are not looked at.
  write @0 (chunk :Data, origin :RowOrigin) -> (result :Done);
  finish @1 () -> (result :Loaded);
}

struct Loaded {
  union {
    rows @0 :UInt64;
    failure @1 :Failure;
  }
}

struct Described {
  union {
    columns @0 :Data;          # an Arrow IPC stream without rows
    failure @1 :Failure;
  }
}

# Coordinators among themselves.
interface Peer {
  # A message of the consensus for this node, and the answer to it.
  consensus @0 (message :Data) -> (result :Data);
  # A statement of a session on another coordinator that only the leader may run. Dropping the call cancels it. `warnings`: since version 1.9.
  decide @1 (user :Text, database :Text, sql :Text) -> (result :Decided, warnings :List(Text));
  # Gives a coordinator that has no part in a cluster its number in the caller's.
  adopt @2 (node :UInt64) -> (result :Done);
  status @3 () -> (status :PeerStatus);
  # What runs on it, as far as a user may see that.
  processes @4 (user :Text) -> (processes :List(Process));
  # Ends what has this number in its process list, if the user may.
  kill @5 (user :Text, number :UInt64) -> (found :Bool);
  # Statements that ended on it, as far as a user may see them.
  statements @6 (user :Text) -> (result :Common.Listing);
  # Its metrics over the last hour; `names`: these alone; empty: all.
  metrics @7 (names :List(Text)) -> (result :Common.Listing);
  # A leaf tells the leader where it listens. An unspecified IP address stands for the caller's. Since version 1.9.
  announce @8 (address :Text) -> (result :Done);
  # A step of LOCK TABLES on another coordinator. The locks expire 10 seconds after the last call with their ID. Since version 1.9.
  tableLocks @9 (id :UInt64, step :TableLockStep, locks :List(TableLock)) -> (granted :Bool);
  # The status of the pipelines that it runs, as JSON; `files`: with the names of pending files. Since version 1.9.
  pipelines @10 (files :Bool) -> (statuses :Data);
  # A step of a DDL statement that runs on the caller, for the leader. From feature level 2.
  ddl @11 (request :DdlRequest) -> (result :DdlReply);
  # A step by which a stopping leaf gives up its roles. `millis`: the time that the leaf has left. From feature level 2.
  handOver @12 (step :HandOverStep, leaf :UInt64, incarnation :UInt64, millis :UInt32) -> (result :Done);
  # Lists or ends its sessions, in JSON. If it is unimplemented, callers use `processes` and `kill`.
  sessions @13 (request :Data) -> (reply :Data);
  # Raises or lifts the barrier of a schema change, once its catalog has `version`. Returns the age of the oldest transaction that is in
  # the way, or a negative number. Times are in microseconds. From feature level 2.
  barrier @14 (id :UInt64, tables :List(TableLock), holds :Bool, maxIdle :UInt64, maxAge :UInt64, version :UInt64) -> (oldest :Int64);
}

enum HandOverStep {
  request @0;                # from the leaf to the leader, which sends the other steps to all coordinators
  settle @1;                 # waits for the open transactions
  pause @2;                  # holds new transactions back, and waits for the short ones
  resume @3;
}

struct DdlRequest {
  lease @0 :UInt64;          # from the reply to `begin`
  user @1 :Text;
  database @2 :Text;         # of the unqualified names
  union {
    begin @3 :Void;          # grants a lease
    renew @4 :Void;          # is answered when the next renewal is due; dropping the call ends the lease
    end @5 :Void;
    lock @6 :List(Text);     # waits until no other statement holds these names of tables and views; dropping the call ends the wait
    unlock @7 :List(Text);
    createTable @8 :Data;    # a Table of manifest.capnp
    createView :group {
      name @9 :Text;
      sql @10 :Text;
      orReplace @11 :Bool;
    }
    commit @12 :List(SchemaChange);
    renameDatabase :group {
      from @13 :Text;
      to @14 :Text;
    }
    purgeDatabase @15 :Text;
  }
}

# A part of an atomic change of tables and views.
struct SchemaChange {
  name @0 :Text;             # of the table or view
  version @1 :UInt64;        # that the table must have
  union {
    dropTable @2 :Void;
    dropView @3 :Void;
    createView @4 :Text;     # its query
    alter @5 :Data;          # the new definition, a Table of manifest.capnp
    replace :group {
      staged @6 :Text;
      stagedVersion @7 :UInt64;
      definition @8 :Data;
    }
  }
}

struct DdlReply {
  version @0 :UInt64;        # of the leader's catalog after the step
  union {
    done @1 :Void;
    begun :group {
      lease @2 :UInt64;
      retention @3 :UInt64;  # of the recycle bin, in seconds
      freeSpace @4 :Int64 = -1; # bytes on the fullest disk; -1: not known
    }
    failure @5 :Failure;
    refused @6 :Void;        # nothing was done: this coordinator does not lead, or the lease has ended
  }
}

enum TableLockStep {
  queue @0;                  # holds back new writers
  acquire @1;                # grants all the locks, or else queues them
  renew @2;
  release @3;
  acquireName @4;            # grants or renews a lock of GET_LOCK: `table` is its name, and the upper half of the ID its connection
  releaseName @5;
}

struct TableLock {
  database @0 :Text;         # empty: all
  table @1 :Text;            # empty: all
  exclusive @2 :Bool;
}

# What runs on a coordinator.
struct Process {
  number @0 :UInt64;
  user @1 :Text;
  database @2 :Text;
  text @3 :Text;
  micros @4 :UInt64;         # for which it has run
  done @5 :UInt64;           # morsels that are done, and those of what has begun; 0: not known
  total @6 :UInt64;
  pool @7 :Text;             # its resource pool; empty: the default pool. Since version 1.9
  queued @8 :Bool;           # it waits for admission. Since version 1.9
}

struct Decided {
  union {
    done :group {
      text @0 :Text;
      version @1 :UInt64;    # of the catalog in which the statement's changes are
      rows @4 :Data;         # an Arrow IPC stream, if the statement gives rows; then there is no text
      changed @5 :Int64 = -1; # how many rows it changed; -1: it is none that does
    }
    failure @2 :Failure;
    notLeader @3 :Void;      # nothing was done: ask the leader
  }
}

struct PeerStatus {
  node @0 :UInt64;           # its number; 0: it has no part in a cluster
  leader @1 :Text;           # where the coordinator listens that leads, as far as this one knows; empty: none
  version @2 :UInt64;        # of its catalog
  time @3 :UInt64;           # by its clock, in microseconds since 1970; 0: a coordinator that does not say
  keptOut @4 :List(KeptOut); # of the one that leads: leaves that answer and take no part
}

struct KeptOut {
  leaf @0 :Text;             # its address
  why @1 :Text;
}

# What coordinators and other leaves ask of a leaf.
@0x9fd2b86a1c4e7035;

using Common = import "common.capnp";
using Done = Common.Done;
using Failure = Common.Failure;
using RowOrigin = Common.RowOrigin;
using RowSink = Common.RowSink;

# What a leaf's port offers before it knows who speaks.
interface Gate {
  enter @0 (hello :Common.Hello, caller :Common.NodeInfo) -> (result :Entered);
}

struct Entered {
  union {
    leaf @0 :Leaf;
    failure @1 :Failure;
  }
  major @2 :UInt16;          # of the leaf
  minor @3 :UInt16;
  node @4 :Common.NodeInfo;
}

interface Leaf {
  # Is it there, and what has it? Heartbeats call this.
  status @0 () -> (status :Status);

  # Prepares for the fragments of a query. The query ends, and all that it holds here is freed, when the capability is dropped.
  begin @1 (setup :QuerySetup) -> (result :Begun);

  # Rows of another fragment for a query that has begun here. `waits` (feature level 2): or that is about to.
  receive @2 (query :UInt64, number :UInt32, waits :Bool) -> (result :Received);

  # Creates and drops databases, partitions and tables.
  change @3 (change :Change) -> (result :Done);

  # Rows into one partition of a table; `ordinal` 0xffffffff: into the leaf's copy of a REFERENCE table.
  load @4 (database :Text, table :Text, ordinal :UInt32) -> (result :Loading);

  # Statistics of a database's tables over the partitions that the leaf has, for planning.
  # `tables` (1.9): only these, as far as they exist; empty: all.
  statistics @5 (database :Text, ordinals :List(UInt32), tables :List(Text)) -> (result :Statistics);

  # Begins to change rows of some partitions. Dropped before it is prepared or committed, the transaction has changed nothing.
  # `blind`: it reads nothing, and what it sees matters only when it prepares or commits.
  beginTransaction @6 (setup :TransactionSetup, blind :Bool) -> (result :TransactionBegun);

  # Makes what a transaction prepared in a partition, or drops it; `ordinal` 0xffffffff: the REFERENCE tables, here and below.
  # `moment`: the one from which it counts; 0: not known.
  resolve @7 (database :Text, ordinal :UInt32, transaction :UInt64, commit :Bool, moment :UInt64) -> (result :Done);

  # Whether a transaction commits that a partition decides on. One that it does not know never will from now on.
  outcome @8 (database :Text, ordinal :UInt32, transaction :UInt64) -> (result :Decision);

  # Nobody will ask for these outcomes any more.
  forget @9 (database :Text, ordinal :UInt32, transactions :List(UInt64)) -> (result :Done);

  # Flushes or merges the partitions of a table that are here.
  optimize @10 (database :Text, table :Text, how :OptimizeHow) -> (result :Done);

  # How each partition of each table stands.
  mergeStatus @11 (database :Text) -> (result :MergeStatus);

  # Transactions that are prepared here and whose outcome the leaf does not know. Heartbeats call this too.
  # `abandoned` omits those that their coordinators still renew.
  inDoubt @12 (abandoned :Bool) -> (transactions :List(InDoubt));

  # The coordinator that leads says what it wants of the leaf's copies, and the leaf how they stand. Called again and again.
  heartbeat @13 (orders :Orders) -> (result :Heartbeat);

  # Another leaf, the master of a partition for a term, feeds the copy that is here. Whoever fed it before is refused from now on.
  feed @14 (database :Text, ordinal :UInt32, term :UInt64) -> (result :Fed);

  # Gives a copy of a partition up: its files go.
  dropPartition @15 (database :Text, ordinal :UInt32) -> (result :Done);

  # Begins a backup of partitions: commits to them wait until their state is taken, a few seconds at most. Dropped, it has ended.
  backup @16 (setup :BackupSetup) -> (result :BackupBegun);

  # Makes a partition that is here, and empty, what it was in a backup.
  restore @17 (database :Text, ordinal :UInt32, from :BackupPlace) -> (result :Done);

  # All that a catalog can be made of again.
  # `onlyDropped` (1.9): without the catalog, and with only the tables in the recycle bin.
  holdings @18 (onlyDropped :Bool) -> (result :Holdings);

  # Begins a query, runs the only fragment that it has here, and ends it; `rows` as in Query.run. Since version 1.1.
  query @19 (setup :QuerySetup, fragment :Fragment, sink :RowSink) -> (result :Ran, rows :Data);

  # How far a query is here: morsels that are done, and morsels of what has begun. Whoever waits for a fragment asks now and then.
  progress @20 (query :UInt64) -> (done :UInt64, total :UInt64);

  # What tables take in storage.
  storage @21 (asked :StorageRequest) -> (result :Common.Listing);

  # Its metrics over the last hour; `names`: these alone; empty: all.
  metrics @22 (names :List(Text)) -> (result :Common.Listing);

  # Whether all files of a share (files.capnp) are here as the caller knows them, below folders whose files the leaf reads. Since version 1.4.
  hasFiles @23 (share :Data) -> (all :Bool);

  # Runs a whole query (plan.capnp) if it reads a few rows, all of them here. `rows` is one chunk; empty: the query has to run in
  # fragments, also for its errors. Since version 1.5.
  lookUp @24 (setup :QuerySetup, plan :Data) -> (rows :Data);

  # As `receive`, for several fragments with few rows each. Since version 1.7.
  deliver @25 (query :UInt64, outputs :List(SmallOutput)) -> (result :Done);

  # The next bytes of the segment file that has this length and footer checksum, from any copy of a partition. The file is verified
  # when `offset` is 0. Since version 1.9.
  readSegment @26 (database :Text, ordinal :UInt32, length :UInt64, checksum :UInt64, offset :UInt64) -> (result :FilePart);

  # A manifest with the newest state of one REFERENCE table. Since version 1.9.
  referenceManifest @27 (database :Text, table :Text) -> (result :FilePart);

  # Verifies and repairs some segments of a copy, in the order of their IDs from `first` on; empty `table`: of all tables.
  # Since version 1.9.
  checkSegments @28 (database :Text, ordinal :UInt32, table :Text, first :UInt64) -> (result :CheckedSegments);

  # Exchanges logical clocks: the result is later than `timestamp` and than every commit here. Leaves send 0 to test a link. Since version 1.9.
  clock @29 (timestamp :UInt64) -> (timestamp :UInt64);

  # The duration of the leaf's last test sync, and its round-trip times to other leaves. Answered without waiting for the disk.
  latency @43 () -> (syncMicros :UInt32, links :List(LinkLatency));

  # Renews or releases the leases of masters whose other copies are here. Since version 1.9.
  renewLeases @30 (requests :List(LeaseRequest)) -> (granted :List(Bool));

  # How complete the copy of a partition is, whatever its role; all zero: there is none. `origin`: the catalog version at which its
  # database was created, 0 if unknown. `abandoned`: it was an orphan, and must not lead. `epoch`: the catalog version at which a
  # master that led without a comparison last gained a replica. Since version 1.9.
  copyHistory @31 (database :Text, ordinal :UInt32) -> (position :Position, origin :UInt64, abandoned :Bool, epoch :UInt64);

  # The last commit to the REFERENCE tables of each database. Since version 1.9.
  referenceStates @32 () -> (states :List(ReferenceState));

  # The REFERENCE tables are about to be replaced by those of a leaf in these states. Tables with a commit that the source lacks are kept
  # as an orphan. Since version 1.9.
  followReference @33 (sources :List(ReferenceState)) -> (result :Done);

  # The transactions that wait for locks here, for deadlock detection. Since version 1.9.
  lockWaits @34 (database :Text) -> (result :Done, waits :List(LockWait));

  # Brings the leaf's copy of the catalog to `version`. `data` is a delta from version `base`, or the whole catalog if `base` is 0.
  # `needsFull`: the delta was not stored. Since version 1.9; needs feature level 1.
  storeCatalog @35 (cluster :UInt64, base :UInt64, version :UInt64, data :Data) -> (result :Done, needsFull :Bool);

  # A step of an attempt to split the partitions of a database, of which there are `partitions`. Orders commit or abort the attempt.
  # `remaining` counts the segments that `prepare` has left for another call. Since version 1.9.
  split @36 (database :Text, attempt :UInt64, partitions :UInt32, step :SplitStep, copies :List(LogEnd))
      -> (result :Done, remaining :UInt64, sealed :List(LogEnd));

  # As `resolve`, for several transactions and partitions. `lazy`: commits need not be on disk yet, so the caller must repeat the call
  # without it before the decisions are forgotten. Since version 1.9; needs feature level 1.
  resolveAll @37 (database :Text, resolutions :List(Resolution), lazy :Bool) -> (result :Done);

  # Keeps snapshots readable for the transactions of a coordinator process. `announces`: as `clock`, and a snapshot will be at or after
  # `timestamp`. Otherwise `open` lists all remaining snapshots that were announced before it. Needs feature level 1.
  holdSnapshots @38 (holder :UInt64, timestamp :UInt64, announces :Bool, open :List(UInt64)) -> (timestamp :UInt64);

  # As `forget`, but not before a delay: clients of a coordinator that is stopping may still ask. Needs feature level 1.
  forgetLater @39 (database :Text, ordinal :UInt32, transactions :List(UInt64), delayMillis :UInt32) -> (result :Done);

  # The methods below need feature level 2.
  # A call that has one message each way, such as those of statement.capnp.
  direct @40 (method :UInt16, message :Data) -> (result :Common.Listing);
  # The transaction of a Context of statement.capnp. If the context fails, so do the calls on the result.
  joinTransaction @41 (context :Data) -> (transaction :Transaction);
  # Of this connection's transactions with handles below `next`, renews those in `open` and ends the others.
  renewTransactions @42 (next :UInt64, open :List(UInt64)) -> ();
  # The token that binds channels, which carry direct calls, to this connection.
  channelToken @44 () -> (token :Data);
  # As `direct`, for a RunFragment of statement.capnp.
  runFragment @45 (message :Data, sink :RowSink) -> (result :Common.Listing);
}

# All rows that a fragment on one leaf has for another leaf.
struct SmallOutput {
  number @0 :UInt32;         # under which they are received
  chunk @1 :Data;            # empty: there are none
}

struct FilePart {
  union {
    bytes @0 :Data;
    failure @1 :Failure;
  }
}

struct CheckedSegments {
  union {
    checked :group {
      repaired @0 :List(Text);   # what was wrong with each file that is healthy now
      damaged @1 :List(Text);    # the same for files that could not be repaired
      next @2 :UInt64;           # `first` of the next call; 0: no segment is left
    }
    failure @3 :Failure;
  }
}

struct StorageRequest {
  database @0 :Text;
  ordinals @1 :List(UInt32); # of the partitions that are listed
  detail @2 :Detail;
  tables @3 :List(Text);     # these alone; empty: all
  columns @4 :List(Text);    # these alone; empty: all

  enum Detail {
    columns @0;              # a row for each column: sums over its segments
    segments @1;             # a row for each segment
    columnSegments @2;       # a row for each column of each segment
    materializedViews @3;    # a row for each materialized view: sums over its states; needs feature level 1
  }
}

struct Holdings {
  union {
    held :group {
      catalog @0 :Data;      # the last one that it got to keep; empty: none
      copies @1 :List(Copy); # ordinal 0xffffffff: REFERENCE tables
      silentMillis @2 :UInt64;   # how long no coordinator has given it orders
    }
    failure @3 :Failure;
  }

  struct Copy {
    database @0 :Text;
    ordinal @1 :UInt32;
    term @2 :UInt64;         # that it acts for
    position @3 :Position;
    bytes @4 :UInt64;
    tables @5 :List(Data);   # messages of manifest.capnp's Table, without partitions
  }
}

struct BackupSetup {
  database @0 :Text;
  ordinals @1 :List(UInt32); # 0xffffffff: the REFERENCE tables
  tables @2 :List(Data);     # messages of manifest.capnp's Table, without partitions: those that the backup is to have
}

struct BackupBegun {
  union {
    backup @0 :Backup;
    failure @1 :Failure;
  }
}

# Where a backup is: a folder that every node has under this path, or s3://BUCKET/PREFIX; and its name there.
struct BackupPlace {
  place @0 :Text;
  name @1 :Text;
}

# A backup of some partitions of a leaf.
interface Backup {
  # Takes the state of every partition; commits go on then. A hold that was over before is a retryable failure.
  freeze @0 () -> (result :Frozen);

  # Which of these transactions a partition has decided to commit, in the state that was taken.
  committed @1 (ordinal :UInt32, transactions :List(UInt64)) -> (result :Committed);

  # Copies the state of a partition. Those of its transactions in doubt that `committed` names commit in it, the others do not.
  copy @2 (ordinal :UInt32, to :BackupPlace, anew :Bool, committed :List(UInt64)) -> (result :Copied);
}

struct Frozen {
  union {
    partitions @0 :List(Partition);
    failure @1 :Failure;
  }

  struct Partition {
    ordinal @0 :UInt32;
    lsn @1 :UInt64;
    inDoubt @2 :List(InDoubt);     # `database` is empty
  }
}

struct Committed {
  union {
    transactions @0 :List(UInt64);
    failure @1 :Failure;
  }
}

struct Copied {
  union {
    counts :group {
      files @0 :UInt64;      # segment files that were copied
      bytes @1 :UInt64;      # of those
      kept @2 :UInt64;       # segment files that were there from earlier backups
      keptBytes @4 :UInt64;  # of those
    }
    failure @3 :Failure;
  }
}

# What the catalog says of a leaf's copies.
struct Orders {
  version @0 :UInt64;              # of the catalog; a leaf keeps to the highest that it has seen
  incarnation @1 :UInt64;          # of the leaf whose report was the last one that was dealt with
  sequence @2 :UInt64;             # of that report: everything in it is in the catalog, or refused
  copies @3 :List(Copy);           # every copy that the leaf is to have
  supersedes @4 :UInt64;           # a version that the leaf says it keeps to and that no catalog has had; 0: none
  catalog @5 :Data;                # the catalog, to be kept against the loss of all coordinators; empty: the leaf has it
  repairPeers @6 :List(Text);      # the other online leaves, if this one is online; since version 1.9
  roster @7 :Roster;               # absent in probes and before version 1.9
  timestamp @8 :UInt64;            # of the coordinator's logical clock; 0: not sent
  peers @9 :List(Text);            # addresses of the leaves to which it tests its links; only with a version and a timestamp
  fault @10 :Text;                  # what is wrong with its clock or links; likewise
  splits @11 :List(SplitOrder);    # the attempts to split a database that have not aborted; since version 1.9
  # With a version: the ID under which the leaf stores these orders. Without one: the stored orders to apply again, with this
  # message's `incarnation`, `sequence` and `timestamp`. 0: neither. Since version 1.9.
  id @12 :UInt64;

  struct Copy {
    database @0 :Text;
    ordinal @1 :UInt32;
    term @2 :UInt64;
    role :union {
      replica @3 :Void;            # the master will feed it
      master :group {
        inSync @4 :List(Text);     # addresses of leaves without which no commit is acknowledged
        feed @5 :List(Text);       # addresses of leaves whose copies are to be brought up to date
      }
    }
    async @6 :Bool;                # rows count before they are on disk (DURABILITY ASYNC); since version 1.1
  }
}

# What the leader tells a leaf about itself and the other nodes.
struct Roster {
  recipient @0 :Common.Identity;   # any other leaf refuses the orders
  replaces @1 :Common.Identity;    # if present, a leaf with this identity becomes `recipient`
  level @2 :UInt16;                # the cluster's feature level
  leaves @3 :List(Member);
  coordinators @4 :List(Text);     # addresses

  struct Member {
    node @0 :UInt64;
    address @1 :Text;
  }
}

struct Heartbeat {
  union {
    report @0 :Report;
    failure @1 :Failure;
  }
}

# How the copies of a leaf stand.
struct Report {
  incarnation @0 :UInt64;          # of the process: another one after every start
  sequence @1 :UInt64;             # counts the reports of the process
  version @2 :UInt64;              # of the orders that it keeps to; 0: none yet
  copies @3 :List(Copy);
  free @4 :UInt64;                 # bytes of the disk that its data is on, 1 if it is full; 0: not known
  rate @5 :UInt64;                 # bytes a second of copies that it makes anew elsewhere; 0: not known
  kept @6 :UInt64;                 # version of the catalog that it has got to keep; 0: none
  # 1 + the version of the orders that it kept to when REFERENCE tables were last to be changed here; 1: never; 0: it does not say
  referenceChanged @7 :UInt64;
  oldestMillis @8 :UInt64;         # for how long the oldest transaction has been open here; 0: none, or it does not say
  queries @9 :UInt32;              # that run here; 0: none, or it does not say
  time @10 :UInt64;                # by its clock, in microseconds since 1970; 0: a leaf that does not say
  damage @11 :List(Text);          # warnings about damaged and recently repaired files; since version 1.9
  timestamp @12 :UInt64;           # of its logical clock; 0: not sent
  links @13 :List(FailingLink);    # to the leaves that do not answer it
  ordersId @14 :UInt64;            # of the orders that it stored or applied again; 0: none
  unchanged @15 :Bool;             # `copies` and `reference` are omitted: they equal those of the last report for `ordersId`
  reference @16 :List(ReferenceState);   # only for orders with an ID
  nonePrepared @17 :Bool;          # no copy has a prepared transaction; false: one has, or it is not reported

  struct Copy {
    database @0 :Text;
    ordinal @1 :UInt32;
    term @2 :UInt64;               # that it acts for
    role @3 :Role;
    position @4 :Position;
    failure @5 :Text;              # why it cannot do what it was told; empty: it can
    fed @6 :List(FedCopy);         # a master: the copies that it feeds
    bytes @7 :UInt64;              # of its files: segments, log, and the manifest with rows in memory
    firstLazyLsn @8 :UInt64;       # a master: its first lazy resolution that may not be on every disk; 0: none
  }

  struct FedCopy {
    address @0 :Text;
    state @1 :State;
    lsn @2 :UInt64;                # up to which it has everything
    failure @3 :Text;              # of the last try; empty: none
    bytesCopied @4 :UInt64;        # of a copy that is made anew
    bytesToCopy @5 :UInt64;
  }

  enum Role {
    none @0;                       # it waits for orders
    master @1;
    replica @2;
  }

  enum State {
    connecting @0;
    copying @1;                    # all of it, anew
    following @2;                  # behind
    inSync @3;                     # no commit is acknowledged without it
    failed @4;
  }
}

# The last record of a copy's log.
struct Position {
  lsn @0 :UInt64;
  term @1 :UInt64;
  checksum @2 :UInt64;             # of its body
}

enum SplitStep {
  prepare @0;                      # hash and link segments
  drain @1;                        # refuse prepares, and wait for transactions in doubt
  seal @2;                         # refuse commits, and return the ends of the masters' logs
  build @3;                        # write the new partitions at those positions
  close @4;                        # refuse reads
}

struct LogEnd {
  ordinal @0 :UInt32;
  position @1 :Position;
}

struct SplitOrder {
  attempt @0 :UInt64;              # the catalog version at which it began
  committed @1 :Bool;
}

struct LeaseRequest {
  database @0 :Text;
  ordinal @1 :UInt32;
  term @2 :UInt64;
  holder @3 :UInt64;               # distinguishes the tenures of masters, also within a term
  release @4 :Bool;                # the master has stepped down
  inSync @5 :Bool;                 # the copy has every acknowledged write
  origin @6 :UInt64;               # as in copyHistory
  epoch @7 :UInt64;                # likewise
}

struct ReferenceState {
  database @0 :Text;
  timestamp @1 :UInt64;            # of the last commit; 0: unknown
  transaction @2 :UInt64;          # of that commit
  commitVersion @3 :UInt64;        # the highest version of a table definition at that commit
  version @4 :UInt64;              # the highest one now
  inDoubt @5 :List(UInt64);
  reopened @6 :Bool;               # the tables were found on disk when the leaf started
  waiting @7 :Bool;                # the leaf does not serve them until a report has been dealt with
  gaps @8 :List(UInt64);           # pairs of timestamps: of the last commit before a restart, and of the first after it
}

struct Fed {
  union {
    open :group {
      copy @0 :FedCopy;
      position @1 :Position;       # where the copy stands; all zero: it is empty
      feeder @3 :UInt64;           # identifies this session in Appends; 0: the leaf takes none
    }
    failure @2 :Failure;
  }
}

# A copy that is fed. Calls come one after the other.
interface FedCopy {
  # Records that follow, whose segment files are there. They last when it returns.
  write @0 (records :List(Record)) -> (result :Stands);
  # The next bytes of a file, by its name in the data directory; `last`: it is whole, and lasts when this returns.
  file @1 (name :Text, data :Data, last :Bool) -> (result :Done);
  # From now on files are those of a new copy, which takes the place of this one when it is finished; "manifest" is the last.
  copyAnew @2 () -> (result :Done);
  finishCopy @3 () -> (result :Stands);
  # The copy becomes an orphan, and an empty one takes its place. Since version 1.9.
  setAside @4 () -> (result :Done);
  # The next part of the copy's log after `after`, for a replica that is being promoted. Since version 1.9.
  readTail @5 (after :Position) -> (result :TailPart);
}

struct TailPart {
  union {
    end @0 :Void;                  # also if the log does not contain `after`
    records @1 :List(Record);      # the parameters of FedCopy.write
    file :group {                  # the parameters of FedCopy.file
      name @2 :Text;
      data @3 :Data;
      last @4 :Bool;
    }
    failure @5 :Failure;
  }
}

struct Record {
  lsn @0 :UInt64;
  term @1 :UInt64;
  body @2 :Data;
  more @3 :Bool;                   # the next record of this call, or of the next one, goes on with this body
}

# Direct call 10: whole records that add no segments, for several copies on one leaf.
struct Appends {
  copies @0 :List(Append);
  transaction @1 :UInt64;          # that the records prepare
  elsewhere @2 :List(UInt32);      # the partitions that other leaves than the sender prepare for it

  struct Append {
    database @0 :Text;
    ordinal @1 :UInt32;
    feeder @2 :UInt64;
    records @3 :List(Record);
  }
}

struct Appended {
  copies @0 :List(Stands);         # in the order of the request
}

struct Stands {
  union {
    position @0 :Position;
    failure @1 :Failure;
  }
}

struct Status {
  databases @0 :List(Database);

  struct Database {
    name @0 :Text;
    ordinals @1 :List(UInt32);   # of the partitions that are here
    bytes @2 :UInt64;            # of their segments
  }
}

struct QuerySetup {
  query @0 :UInt64;          # unique in the cluster
  database @1 :Text;
  ordinals @2 :List(UInt32); # of the partitions that this leaf reads
  address @3 :Text;          # by which others know this leaf
  moment @4 :UInt64;         # what is read is as it was then, in microseconds since 1970; 0: as it is now
  freshness @5 :Freshness;
  limits @6 :QueryLimits;
  tables @7 :List(Text);     # all tables that it reads; empty: unknown. Since version 1.9
}

# The limits of the statement that a query belongs to; 0: no limit. Since version 1.9.
struct QueryLimits {
  pool @0 :Text;                     # its resource pool; empty: the default pool
  memoryPercentage @1 :UInt32;       # of the leaf's memory, for the whole pool
  queryMemoryPercentage @2 :UInt32;  # of the pool's memory
  cpuPercentage @3 :UInt32;
  timeoutMicros @4 :UInt64;          # the time that the statement has left
}

# How a leaf treats commits after the `moment` of a read. Since version 1.9.
enum Freshness {
  unchecked @0;              # ignores them; the moment is from a wall clock
  pinned @1;                 # ignores them; the moment is later than a result of Leaf.clock
  checked @2;                # refuses the read, with Failure.moment. If Leaf.query accepts it and takes long, it calls `done` of its sink early
  latest @3;                 # reads them too
}

struct FailingLink {
  address @0 :Text;          # of the other leaf
  millis @1 :UInt64;         # since the first probe without an answer
  failures @2 :UInt32;       # consecutive probes that ended with an error
}

struct InDoubt {
  database @0 :Text;
  ordinal @1 :UInt32;        # of the partition that waits
  transaction @2 :UInt64;
  decider @3 :UInt32;        # of the partition that decides
}

struct TransactionSetup {
  transaction @0 :UInt64;    # unique in the cluster, for ever
  database @1 :Text;
  address @2 :Text;          # by which others know this leaf
  ordinals @3 :List(UInt32); # of the partitions that the transaction may read and change here
  moment @4 :UInt64;         # what it sees is as it was then; 0: as it is now
  freshness @5 :Freshness;
}

struct TransactionBegun {
  union {
    transaction @0 :Transaction;
    failure @1 :Failure;
  }
}

# Changes of rows, in the order in which they come. What is said to be of an ordinal may be of 0xffffffff, the REFERENCE tables.
interface Transaction {
  # A query that sees what the transaction sees now; `query` is its number.
  query @0 (query :UInt64, limits :QueryLimits) -> (result :Begun);
  # Adds rows. `keepsKeys` (1.9): they have the unique keys of rows that the statement deleted, so the leaf may skip the key check.
  insert @1 (table :Text, ordinal :UInt32, rows :NumberedRows, keepsKeys :Bool) -> (result :Done);
  # Deletes rows, all of one partition.
  delete @2 (table :Text, ordinal :UInt32, addresses :List(UInt64)) -> (result :Done);
  # Which of these rows have a unique key that is there.
  duplicates @3 (table :Text, ordinal :UInt32, rows :NumberedRows) -> (result :Duplicates);
  # Rows by their addresses, in that order.
  read @4 (table :Text, ordinal :UInt32, addresses :List(UInt64)) -> (result :RowsRead);
  # Where `undo` goes back to.
  savepoint @5 () -> (result :Done);
  undo @6 () -> (result :Done);
  # Makes the changes of some partitions last, to be resolved; `decider` is the partition that will decide. `moment`: the earliest from
  # which they may count; 0: nothing was changed there.
  prepare @7 (ordinals :List(UInt32), decider :UInt32) -> (result :Done, moment :UInt64);
  # Commits the changes of one partition; `deciding`: and with them the transaction everywhere. `prepared`: the latest moment that the
  # others gave when they prepared, 0 without others. `moment`: the one from which it counts.
  commit @8 (ordinal :UInt32, deciding :Bool, prepared :UInt64) -> (result :Done, moment :UInt64);
  # Deletes rows by their values, as many as there are in the chunk: a copy of a REFERENCE table has them elsewhere.
  deleteRows @9 (table :Text, ordinal :UInt32, chunk :Data) -> (result :Done);
  # Takes many rows, which are of the transaction once the load is prepared. The transaction commits them, not the load.
  load @10 (table :Text, ordinal :UInt32) -> (result :Loading);
  # Removes all rows of a table.
  truncate @11 (table :Text, ordinal :UInt32) -> (result :Done);
  # Where `undoTo` goes back to with the same number. Savepoints that have it or a greater one are gone then.
  setSavepoint @12 (number :UInt32) -> (result :Done);
  # Without a savepoint of the number, to the beginning.
  undoTo @13 (number :UInt32) -> (result :Done);
  # As `delete`, with the addresses as a 64-bit Roaring bitmap in the portable format. Since 1.9; needs feature level 1.
  deleteSet @14 (table :Text, ordinal :UInt32, rows :Data) -> (result :Done);
  # Concurrency control. `waiting`: a lock is not granted yet. `skipped`: rows that others have locked. Since version 1.9.
  lock @15 (request :LockRequest) -> (result :Done, waiting :Bool, skipped :List(UInt64));
  # As Leaf.lookUp, on these partitions as the transaction sees them. Since version 1.9.
  lookUp @16 (ordinals :List(UInt32), plan :Data) -> (rows :Data);
  # Opens the write operator of a statement. Since version 1.9; needs feature level 1.
  write @17 (setup :WriteSetup) -> (result :Done, write :Write);
  # As `insert`, for several partitions. After a failure the statement must be undone. Since version 1.9; needs feature level 1.
  insertAll @18 (table :Text, partitions :List(PartitionRows), keepsKeys :Bool) -> (result :Done);
}

struct WriteSetup {
  write @0 :UInt64;          # from the same sequence as query numbers
  limits @1 :QueryLimits;
  definition @2 :Data;       # the target: a message of manifest.capnp's Table
  operator @3 :Data;         # a message of plan.capnp's WriteOperator
  addresses @4 :List(Text);  # the masters
  owners @5 :List(UInt32);   # for each partition a position in `addresses`
  minSegmentBytes @6 :UInt32; # a partition that gets fewer bytes of a bulk insert logs its rows; 0: the default
  spreads @7 :Bool;          # new rows without a shard key go to all leaves, instead of staying on the one that produced them
}

# A write operator on one leaf. It stages rows from fragments, and from `Leaf.receive` with the write as `query` and the step as `number`.
# Number 0xffffffff carries bitmaps of deleted rows. Dropping it discards the staged rows.
interface Write {
  # Applies the staged rows to the transaction, once. After a failure the caller must undo the statement.
  apply @0 () -> (result :Done, written :Written);
  cancel @1 () -> ();
  # Rows that lack auto-increment values stay on the leaf that produced them. After the inputs, `countIds` counts them by column, and
  # `assignIds` completes and routes them.
  countIds @2 () -> (result :Done, demands :List(IdDemand));
  assignIds @3 (ranges :List(IdRange)) -> (result :Done);
  # After `apply`: the next rows for RETURNING, as Arrow IPC streams. None at the end.
  returned @4 () -> (result :Done, chunks :List(Data));
  # Reads slices of a pipeline's source as input of a step, and returns when their rows are staged. `task` and `outcome` are messages of
  # ingest.capnp. The operator must not be applied unless every outcome is a report.
  ingest @5 (step :UInt32, task :Data) -> (result :Done, outcome :Data);
}

struct IdDemand {
  missing @0 :UInt64;
  largest @1 :List(Int64);   # the largest explicit value, if any
}

struct IdRange {
  first @0 :Int64;           # for all leaves
  increment @1 :Int64;
  count @2 :UInt64;
  offset @3 :UInt64;         # the position of this leaf's first value
}

struct Written {
  ordinals @0 :List(UInt32); # the partitions that changed
  proposed @1 :UInt64;       # input rows of inserts and upserts
  inserted @2 :UInt64;
  updated @3 :UInt64;        # new row versions, or rows that an upsert replaced
  removed @4 :UInt64;        # deleted rows and the old versions of updated ones, except in upserts
  unchanged @5 :UInt64;      # updates that kept all values
  ids @6 :List(Int64);       # of the auto-increment values that an upsert wrote: the smallest generated one, or else another, if any
}

struct LockRequest {
  union {
    writes @0 :Void;         # later writes lock their rows
    rows :group {            # locks rows of one partition, without waiting
      table @1 :Text;
      ordinal @2 :UInt32;
      addresses @3 :List(UInt64);
      skipLocked @4 :Bool;
    }
    table @5 :Text;          # requests a table lock, which `wait` acquires
    wait :group {            # waits for the locks that were refused or requested
      millis @6 :UInt32;
      preempt @7 :UInt64;    # the transaction whose reservation yields; 0: none
    }
    refresh :group {         # moves to a newer snapshot
      timestamp @8 :UInt64;
      freshness @9 :Freshness;
    }
    releaseUnused @10 :Void; # releases the locks of statements that were undone
    validate @11 :List(Text); # checks that no lock was lost and that these tables are unchanged, and keeps them so
    release @12 :UInt64;     # releases all locks; the commit timestamp, or 0
    # The others need feature level 2.
    rewind :group {          # queries see the read view until the next `refresh`; the first request chooses its snapshot
      timestamp @14 :UInt64;
      freshness @15 :Freshness;
    }
    recordReads @16 :Void;   # later queries and key probes record what they read, which `validate` then checks too
    acquire :group {         # as `wait`, but replies only at a grant, the timeout or a deadlock within a partition
      millis @17 :UInt32;
      preempt @18 :UInt64;
    }
  }
  blocksInserts @13 :Bool;   # for `table`
}

# An edge of the wait-for graph.
struct LockWait {
  waiter @0 :UInt64;
  holder @1 :UInt64;
  reserved @2 :Bool;         # the holder has only reserved the lock, for a statement that it will restart
}

struct NumberedRows {
  chunk @0 :Data;            # an Arrow IPC stream
  numbers @1 :List(UInt32);  # of each row, in messages
}

struct Duplicates {
  union {
    found :group {           # of the same length
      rows @0 :List(UInt32); # their places in the chunk
      addresses @1 :List(UInt64);
    }
    failure @2 :Failure;
  }
}

struct RowsRead {
  union {
    chunk @0 :Data;
    failure @1 :Failure;
  }
}

struct Decision {
  union {
    commit @0 :Bool;
    failure @1 :Failure;
  }
  moment @2 :UInt64;         # from which it counts
}

enum OptimizeHow {
  merge @0;
  full @1;
  flush @2;
  viewStates @3;             # builds the missing states of materialized views; needs feature level 1
}

struct MergeStatus {
  union {
    partitions @0 :List(Partition);
    failure @1 :Failure;
  }

  struct Partition {
    table @0 :Text;
    ordinal @1 :UInt32;
    segments @2 :UInt64;
    toMerge @3 :UInt64;      # segments that are to be merged
    rowsInMemory @4 :UInt64;
    deletedRows @5 :UInt64;  # that still take room
    state @6 :Text;          # idle, flushing, merging, waiting or failed; empty: a leaf that does not say
    error @7 :Text;          # why what was tried last failed; empty: it did not
  }
}

struct Begun {
  union {
    query @0 :Query;
    failure @1 :Failure;
  }
}

interface Query {
  # Runs a fragment. The rows go to `sink`, or to other leaves; it returns when they are there. `rows`: a chunk of the last
  # ones, which the sink did not get; empty: none.
  run @0 (fragment :Fragment, sink :RowSink) -> (result :Ran, rows :Data);
  # Stops what runs.
  cancel @1 () -> ();
}

struct Fragment {
  plan @0 :Data;             # a message of plan.capnp, complete in itself
  destination :union {
    caller @1 :Void;
    leaves :group {          # a broadcast
      number @2 :UInt32;     # under which they receive the rows
      addresses @3 :List(Text);
    }
    shuffle :group {         # each row to the leaf that owns the partition of the hash of its keys
      shuffleNumber @5 :UInt32;
      keys @6 :List(UInt32); # columns, as positions among those of the fragment
      to @7 :List(Text);     # addresses
      owners @8 :List(UInt32);  # for each partition a position in `to`
    }
    write :group {           # into an open write operator of this leaf; needs feature level 1
      id @15 :UInt64;
      step @16 :UInt32;
    }
  }
  filters @4 :List(Filter);  # results are right without them
  rowsInAnswer @9 :Bool;     # the last rows may come in the answer, if they are few
  files @10 :Data;           # the leaf's share of the files that the plan scans, a message of files.capnp; empty: it scans none
  codes @11 :Bool;           # strings for the caller may be codes of dictionaries, and rows may wait until they fill a chunk
  packed @12 :Bool;          # rows for the caller may be packed (stoa-packing) in place of Arrow IPC
  # Since version 1.7: fragments whose rows go to leaves, which run first, in their order. Each of their receivers gets a delivery, also one
  # without rows. They have no chains of their own. With an empty `plan` nothing else runs.
  chain @13 :List(Fragment);
  awaited @14 :List(Awaited);  # it begins when these rows have arrived
  relay @17 :Relay;          # only in a chain; absent: rows go directly to their receivers. Needs feature level 1
  routing :union {           # how a shuffle chooses the leaf of a row; all but `hashed` need feature level 1
    hashed @18 :Void;
    skewed :group {          # as `hashed`, but some rows stay on their leaf
      nulls @19 :Bool;       # those with a NULL key
      frequent @20 :Bool;    # those with a frequent key, except for at least one row per key
      keptKeys @21 :UInt32;  # with `frequent`: the leaf receives these keys and its position in `to` under this number
    }
    addressed @22 :Void;     # the only key is a UInt32 position in `to`, and is not sent
  }
  blocking @23 :Bool;        # the caller needs rows of all leaves before it continues, so Leaf.query need not confirm the timestamp early
}

# One leaf collects the small outputs of all senders, and delivers them as the only sender.
struct Relay {
  address @0 :Text;
  senders @1 :UInt32;
  collected @2 :UInt32;      # the number under which it collects them
  maxBytes @3 :UInt32;       # a larger output goes directly to the receivers, before the relay gets an empty one
  direct @4 :UInt32;         # the number of such an output
}

# Rows of a fragment of a chain.
struct Awaited {
  number @0 :UInt32;
  senders @1 :UInt32;        # how many leaves deliver them, this one included
  union {
    separate @2 :Void;
    partOf @3 :UInt32;       # the fragment reads them with the rows of this number; needs feature level 1
  }
}

# The keys of a run-time filter.
struct Filter {
  id @0 :UInt32;             # as the plan names it
  min @1 :Int64;             # smallest and largest key
  max @2 :Int64;
  keys @3 :UInt64;           # how many; 0: no row passes
  members :union {
    all @4 :Void;            # every value from min to max
    bits @5 :List(UInt64);   # bit `key - min`, from the lowest of the first word
    bloom @6 :List(UInt64);  # a blocked Bloom filter: a power of two of words
  }
}

struct Ran {
  union {
    profile :group {
      nodes @0 :List(Common.NodeProfile);
      wallNanos @1 :UInt64;
      peakMemory @2 :UInt64;
      sentBytes @4 :UInt64;  # of rows, to wherever they went
      chain @5 :List(Ran);   # what the fragments of its chain did
    }
    failure @3 :Failure;
  }
}

struct Received {
  union {
    sink @0 :RowSink;
    failure @1 :Failure;
  }
}

struct Change {
  union {
    createPartitions :group {    # the database is made if it is not there
      database @0 :Text;
      ordinals @1 :List(UInt32);
    }
    dropDatabase @2 :Text;
    createTable :group {         # in every partition of the database that is here
      database @3 :Text;
      definition @4 :Data;       # a message of manifest.capnp's Table, without partitions
    }
    dropTable :group {
      database @5 :Text;
      table @6 :Text;
    }
    truncateTable :group {       # all rows go
      database @7 :Text;
      table @8 :Text;
    }
    alterTable :group {          # in every partition of the database that is here; one of a later version stays as it is
      database @9 :Text;
      definition @10 :Data;      # as in createTable
    }
  }
}

struct Loading {
  union {
    load @0 :Load;
    failure @1 :Failure;
  }
}

# Rows on their way into a partition. Dropped before `commit`, nothing of them stays.
interface Load {
  # Without `origin` the rows follow those before, or come from nowhere that messages could name.
  write @0 (chunk :Data, origin :RowOrigin) -> (result :Done);
  prepare @1 () -> (result :Done);   # all rows are durable, none is visible
  commit @2 () -> (result :Done);    # all are visible
  handle @3 () -> (handle :UInt64);  # for `LoadRows`; from feature level 2
}

# Direct call 40, whose reply is empty: `Load.write` for a large chunk.
struct LoadRows {
  handle @0 :UInt64;
  chunk @1 :Data;
  origin @2 :RowOrigin;
}

struct Statistics {
  union {
    tables @0 :Data;           # a message of statistics.capnp
    failure @1 :Failure;
  }
}

# Direct call 20, whose reply is empty: a piece of a file from a master to a replica.
struct FileRequest {
  database @0 :Text;
  ordinal @1 :UInt32;
  term @2 :UInt64;
  name @3 :Text;
  discard @4 :Bool;          # deletes the file instead, unless a record has named it
  offset @5 :UInt64;
  length @6 :UInt32;         # of the bytes that follow the message
  last @7 :Bool;
  fullCopy @8 :Bool;         # the file belongs to the full copy that is in progress
}

struct LinkLatency {
  address @0 :Text;
  micros @1 :UInt32;
}

struct Resolution {
  transaction @0 :UInt64;
  commit @1 :Bool;
  timestamp @2 :UInt64;      # of the commit
  ordinals @3 :List(UInt32);
}

struct PartitionRows {
  ordinal @0 :UInt32;
  rows @1 :NumberedRows;
}

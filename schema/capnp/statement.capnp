# The one call that a statement makes to a leaf, and the plans that leaves cache. All of it needs feature level 2.
@0xce2b3b9d93c8422c;

using Common = import "common.capnp";
using Leaf = import "leaf.capnp";
using Plan = import "plan.capnp";

# The state that a transaction must have on the leaf before a call runs. Applying it again changes nothing.
struct Context {
  handle @0 :UInt64;                # chosen by the caller, ascending within its connection
  setup @1 :Leaf.TransactionSetup;  # null once the caller knows that the transaction has begun
  blind @2 :Bool;
  locksWrites @3 :Bool;
  recordsReads @4 :Bool;
  epoch @5 :UInt32;                 # counts the snapshots of the transaction
  view @6 :ReadPoint;               # the read view, if there is one
  current @7 :ReadPoint;            # null: the read view, or else the snapshot that the leaf has
  firstMark @8 :UInt64;             # the number of earlier marks
  marks @9 :List(Mark);
  operator @10 :Data;               # a Leaf.WriteSetup message, if the call needs a write operator
  operatorNumber @11 :UInt64;       # counts the operators of the transaction; a new one ends the one before
}

struct ReadPoint {
  timestamp @0 :UInt64;
  freshness @1 :Leaf.Freshness;
}

# As the methods of Leaf.Transaction.
struct Mark {
  union {
    savepoint @0 :Void;
    undo @1 :Void;
    setSavepoint @2 :UInt32;
    undoTo @3 :UInt32;
  }
}

struct Request {
  context @0 :Context;
  steps @1 :List(Step);             # run in order until one fails or stops the call
  ends @2 :Bool;                    # the leaf drops the transaction after the last step
}

# Except for `query`, `write` and the steps for global keys, as the methods of Leaf.Transaction.
struct Step {
  table @0 :Text;
  ordinal @1 :UInt32;
  union {
    lock @2 :Leaf.LockRequest;
    insert :group {
      partitions @3 :List(Leaf.PartitionRows);
      keepsKeys @4 :Bool;
    }
    delete @5 :List(UInt64);
    deleteSet @6 :Data;
    deleteRows @7 :Data;
    duplicates @8 :Leaf.NumberedRows;
    read @9 :List(UInt64);
    truncate @10 :Void;
    query :group {
      plan @11 :PlanCall;           # of a Plan.Query
      lockedRows @12 :UInt64;       # with a table: returns and locks at most so many rows, whose last column is their address
    }
    write @13 :Write;
    prepare @14 :List(UInt32);      # `ordinal` decides
    commit @15 :UInt64;             # the largest vote of the other leaves
    stage @16 :Void;                # declines until the replicas have the rows
    displacedKeys @18 :UInt32;      # the position of a global key among the unique keys
    hideKeys :group {
      key @19 :UInt32;
      chunk @20 :Data;              # as `displacedKeys` returned it
    }
  }
  elsewhere @17 :List(UInt32);      # of `prepare`: the partitions that other leaves prepare at the same time
}

struct PlanCall {
  origin @0 :UInt64;                # with `number`, the id of the plan
  number @1 :UInt64;
  plan @2 :Data;                    # empty if the leaf is expected to have it
  arguments @3 :Data;               # an Arguments message
  ordinals @4 :List(UInt32);        # the partitions that it runs on
}

struct Arguments {
  ids @0 :List(UInt32);
  values @1 :List(Plan.Literal);
}

struct Write {
  plan @0 :PlanCall;                # of a SmallWrite
  partitions @1 :UInt32;            # in the database
  rows @2 :Leaf.NumberedRows;       # those that an upsert proposes
  generated @3 :List(GeneratedIds);
  countsUnchanged @4 :Bool;
  returnsRows @5 :Bool;
  expected @6 :Leaf.Written;        # unless null, any other result stops the call
}

struct GeneratedIds {
  column @0 :UInt32;
  first @1 :Int64;
  increment @2 :Int64;
  count @3 :UInt64;
}

struct SmallWrite {
  definition @0 :Data;
  operator @1 :Data;                # a Plan.WriteOperator
  source @2 :Data;                  # a Plan.Query; null for an upsert
  casts @3 :Data;                   # a Plan.Query that projects the columns of the source; may be null
  oldColumns @4 :List(UInt32);      # the source ends with their old values
}

struct Reply {
  isCurrent @0 :Bool;              # the context was applied
  outputs @1 :List(Output);         # of the steps that succeeded
  result @2 :Common.Done;
  paused @3 :Bool;                  # the caller is to send the remaining steps again, with their plans
}

struct Output {
  union {
    nothing @0 :Void;
    locked :group {
      waiting @1 :Bool;
      skipped @2 :List(UInt64);
    }
    duplicates @3 :Leaf.Duplicates;
    rows @4 :Data;
    written :group {
      counts @5 :Leaf.Written;
      rows @6 :List(Data);
      replay @7 :List(Step);        # the same change for other copies of a REFERENCE table
    }
    timestamp @8 :UInt64;
    declined @9 :Void;              # the plan exceeded the budget of a small statement, or its query failed
    unknownPlan @10 :Void;
  }
}

# Runs a fragment, and begins its query unless it has begun. The reply has the results of Leaf.Query.run.
struct RunFragment {
  setup @0 :Leaf.QuerySetup;        # in a transaction, only `query` and `limits`
  context @1 :Data;                 # a Context message; empty outside a transaction
  given @2 :List(Leaf.SmallOutput); # delivered first
  fragment @3 :Leaf.Fragment;
  confirms @4 :Bool;                # an empty chunk reports that the query has begun
  ends @5 :Bool;                    # the query ends if the fragment succeeds
}

# A method of Leaf.Write, for the operator that the context names.
struct OperatorCall {
  context @0 :Data;                 # a Context message
  union {
    open @1 :Void;
    ingest :group {                 # the reply is the outcome
      step @2 :UInt32;
      task @3 :Data;
    }
    countIds @4 :Void;              # the reply has the results of that method
    assignIds @5 :List(Leaf.IdRange);
    apply @6 :Bool;                 # whether the operator ends afterwards; the reply is a Leaf.Written
    returned @7 :Void;              # the reply has the results of that method
  }
}

# A small query outside a transaction. The reply is an Output.
struct LookUp {
  setup @0 :Leaf.QuerySetup;
  plan @1 :PlanCall;
}

# Drops a table that the catalog no longer has, unless a later version has taken its name. The reply is empty.
struct DropStale {
  database @0 :Text;
  table @1 :Text;
  version @2 :UInt64;
}

# Offers the master's state to an out-of-sync replica, which may have no space to replay the log.
struct ResyncOffer {
  database @0 :Text;
  ordinal @1 :UInt32;
  feeder @2 :UInt64;
  files @3 :List(File);
  manifestBytes @4 :UInt64;
  verified @5 :Bool;         # the master has verified its files, so the old copy may be deleted first

  struct File {
    name @0 :Text;
    length @1 :UInt64;
    footerChecksum @2 :UInt64;
  }
}

struct ResyncReply {
  union {
    declined @0 :Void;
    verify @1 :Void;         # the state fits only in place of the old copy
    begun @2 :List(Text);    # a full copy has begun, and has these files
  }
}

# Asks for a DropTicket. If the last request had another term, all earlier tickets become void.
struct DropTicketRequest {
  term @0 :UInt64;           # the Raft term in which the caller leads
}

struct DropTicket {
  number @0 :UInt64;
}

# A drop by name, or the creation that follows it. The leaf refuses it if the ticket is void. The reply is empty.
struct TicketedChange {
  ticket @0 :UInt64;
  change @1 :Leaf.Change;
}

# Deletes the copies of a database that were created before its purge.
struct DropPurged {
  database @0 :Text;
  version @1 :UInt64;        # of the catalog after the purge
  nameReused @2 :Bool;       # the reference tables belong to a newer database
}

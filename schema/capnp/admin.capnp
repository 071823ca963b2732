# What administers a cluster: its statements as calls, except those about resource pools. The user of the session needs the same privileges.
@0xa94c1d6f07e3b852;

using Common = import "common.capnp";
using Failure = Common.Failure;

interface Admin {
  # Nodes. Addresses are HOST:PORT, by which the other nodes reach them.
  addLeaf @0 (address :Text, group :UInt8) -> (result :Said);   # group 0: the smaller one
  removeLeaf @1 (address :Text, force :Bool) -> (result :Said);
  addCoordinator @2 (address :Text) -> (result :Said);
  removeCoordinator @3 (address :Text) -> (result :Said);

  # Databases. Zero partitions or copies: what is usual in this cluster.
  createDatabase @4 (name :Text, ifNotExists :Bool, partitions :UInt32, redundancy :UInt8, async :Bool) -> (result :Said);
  dropDatabase @5 (name :Text, ifExists :Bool) -> (result :Said);

  # Ends a statement, by its number in the process list, on whichever coordinator it runs.
  killQuery @6 (query :UInt64) -> (result :Said);

  # What there is, with the columns of SHOW LEAVES, SHOW AGGREGATORS and so on.
  leaves @7 () -> (result :Listing);
  coordinators @8 () -> (result :Listing);
  databases @9 () -> (result :Listing);
  partitions @10 (database :Text) -> (result :Listing);         # empty: the session's database
  clusterStatus @11 () -> (result :Listing);
  processList @12 () -> (result :Listing);

  # Takes a leaf out, replicas take over; lets it, or with an empty address all that are out, take part again.
  detachLeaf @13 (address :Text, force :Bool) -> (result :Said);
  attachLeaf @14 (address :Text) -> (result :Said);

  # Moves copies. They return when it is done; dropping the call does not undo it, `cancelRebalance` ends it. Where `database` is empty
  # it is all of them.
  rebalance @15 (database :Text, full :Bool) -> (result :Said); # full: together with the copies of the other databases
  restoreRedundancy @16 (database :Text) -> (result :Said);
  cancelRebalance @17 (database :Text) -> (result :Said);
  clearOrphans @18 () -> (result :Listing);                     # those that it removed

  # What these would do, with the columns of EXPLAIN; and what they do now, as SHOW REBALANCE STATUS.
  explainRebalance @19 (database :Text, full :Bool) -> (result :Listing);
  explainRestoreRedundancy @20 (database :Text) -> (result :Listing);
  explainClearOrphans @21 () -> (result :Listing);
  rebalanceStatus @22 (database :Text) -> (result :Listing);

  # Copies a database to a place, or makes it again from the newest copy there, under a new name or (empty) its own. They return when it
  # is done; dropping the call ends it.
  backup @23 (database :Text, to :Text, incremental :Bool) -> (result :Said);
  restore @24 (database :Text, newName :Text, from :Text, backup :Text) -> (result :Said);  # backup: one that is not the newest

  # The backups in a place; whether everything that they, or one of them, need is there and undamaged, with a line for each file that is
  # not; and their end, with the segments that no other one needs. `force`: also one that seems to be being made.
  backups @34 (place :Text) -> (result :Listing);
  checkBackups @35 (place :Text, backup :Text) -> (result :Listing);
  dropBackup @36 (place :Text, backup :Text, force :Bool) -> (result :Said);
  dropBackups @37 (place :Text, keep :UInt32, days :Bool) -> (result :Said);                # all but so many of each database

  # Makes the catalog of a cluster that lost all of its coordinators from what leaves hold, on new ones; and what that would be.
  recover @25 (leaves :List(Text)) -> (result :Said);
  explainRecover @26 (leaves :List(Text)) -> (result :Listing);

  # Users. `method`: of logins over the MySQL protocol, caching_sha2_password or mysql_native_password; empty: as it is, or the first.
  createUser @27 (name :Text, password :Text, ifNotExists :Bool, method :Text) -> (result :Said);
  dropUser @28 (name :Text, ifExists :Bool) -> (result :Said);
  setPassword @29 (name :Text, password :Text, method :Text) -> (result :Said);
  users @32 () -> (result :Listing);

  # What a user may do. `privileges`: SELECT and so on; none: all. On a table (without `database`: of the session's), a database (without
  # `table`), or, without both, everything.
  grant @30 (privileges :List(Text), database :Text, table :Text, user :Text) -> (result :Said);
  revoke @31 (privileges :List(Text), database :Text, table :Text, user :Text) -> (result :Said);
  grants @33 (user :Text) -> (result :Listing);                 # empty: of the session's
  # SHOW CLUSTER NODES. Since version 1.9.
  clusterNodes @38 () -> (result :Listing);
  # RESTORE TABLE. Empty `newDatabase` and `newName`: those in the backup; empty `backup`: the latest. Since version 1.9.
  restoreTable @39 (database :Text, table :Text, newDatabase :Text, newName :Text, place :Text, backup :Text) -> (result :Said);
  # ALTER DATABASE ... REDUNDANCY and SPLIT PARTITIONS, and their plans. They wait and are cancelled like `rebalance`. Since version 1.9.
  setRedundancy @40 (database :Text, redundancy :UInt8) -> (result :Said);
  explainSetRedundancy @41 (database :Text, redundancy :UInt8) -> (result :Listing);
  splitPartitions @42 (database :Text) -> (result :Said);
  explainSplitPartitions @43 (database :Text) -> (result :Listing);
}

struct Said {
  union {
    text @0 :Text;           # what was done, for people
    failure @1 :Failure;
  }
}

struct Listing {
  union {
    rows @0 :Data;           # an Arrow IPC stream
    failure @1 :Failure;
  }
}

# The part of a pipeline's batch that one leaf reads, and its outcome: see `Write.ingest` in leaf.capnp.
@0xd3c58b1f7a9e4206;

struct Task {
  version @0 :Text;          # of the program: another one may decode records differently
  source @1 :Source;
  format @2 :Format;
  transform @3 :Transform;
  skipsParser @4 :Bool;
  skipsConstraint @5 :Bool;
  skipsDuplicateKey @6 :Bool;
  slices @7 :List(Slice);
  batchId @8 :UInt64;
  dialect @9 :UInt8;         # the flags of the assignment cast; other than 0 needs feature level 2
  root @10 :List(Text);      # the path of the records in a JSON document
  stream @11 :Stream;        # optional; needs feature level 2
}

# The fields of `key` and the attributes are slots after the fields of the format.
struct Stream {
  key @0 :Format;            # optional
  attributes @1 :List(Attribute);
  deleteWhen @2 :List(UInt32);   # the slot of the condition, if any
  tombstonesDelete @3 :Bool;
  isDebezium @4 :Bool;
}

struct Attribute {
  union {
    key @0 :Void;
    header @1 :Text;
    headers @2 :Void;
    timestamp @3 :Void;
    partition @4 :Void;
    offset @5 :Void;
  }
}

struct Property {
  name @0 :Text;
  value @1 :Text;
}

enum SourceKind {
  fs @0;
  s3 @1;
  kafka @2;
}

struct Source {
  kind @0 :SourceKind;
  location @1 :Text;
  config @2 :List(Property);
  credentials @3 :List(Property);
}

struct Format {
  union {
    csv @0 :List(Property);
    json @1 :Void;
    parquet @2 :Void;
    avro :group {
      registry @3 :Text;     # optional
      schema @4 :Text;       # optional
    }
  }
  fields @5 :List(Field);
  implicit @6 :Bool;         # the statement has no field list
  zone @7 :Text;
}

struct Field {
  name @0 :Text;
  column @1 :List(UInt32);   # its ordinal; empty for a variable
  path @2 :List(Text);
  optional @3 :Bool;         # it has a DEFAULT
  default @4 :Text;          # absent: NULL
}

# The values of a record are numbered slots: its fields, the name of its file, the batch ID, and then `values`.
struct Transform {
  values @0 :List(ComputedValue);
  filter @1 :List(UInt32);   # the slot of WHERE, if any
  columns @2 :List(UInt32);  # the slot of each column of the table
  checks @3 :List(Check);
}

struct ComputedValue {
  column @0 :List(UInt32);   # the column that errors name, if any
  query @1 :Data;            # a message of plan.capnp that scans earlier slots
}

struct Check {
  slot @0 :UInt32;
  condition @1 :Text;
}

struct Slice {
  union {
    file :group {
      name @0 :Text;
      size @1 :UInt64;
      version @2 :Text;      # its ETag or modification time
      inode @7 :UInt64;      # 0: any
      start @8 :FilePosition;
      isIncomplete @9 :Bool; # its end does not end a record
    }
    offsets :group {
      partition @3 :Int32;
      start @4 :Int64;
      end @5 :Int64;         # exclusive
      maxBytes @6 :UInt64;
      leaderEpoch @10 :Int32 = -1;   # of the last message before `start`; -1: unknown
    }
  }
}

# The consumed part of a file.
struct FilePosition {
  bytes @0 :UInt64;
  edges @1 :Edges;           # optional
  isSummed @2 :Bool;
  whole @3 :UInt32;          # if `isSummed`, the CRC-32 of the bytes
  resume :union {
    at @4 :Void;             # `text`, `lines` and `state`
    afterLoaded @5 :Void;
    afterSkipped @6 :Void;
  }
  text @7 :UInt64;           # bytes of decompressed UTF-8
  lines @8 :UInt64;
  state :union {
    records @9 :Void;
    ignoring @10 :UInt64;
    inArray @11 :Void;
    unterminated @12 :Void;
  }
  needsHeader @13 :Bool;     # a header gave the fields another order than their positions

  struct Edges {
    headBytes @0 :UInt32;
    head @1 :UInt64;
    tail @2 :UInt64;
  }
}

struct Outcome {
  union {
    cancelled @0 :Void;
    report @1 :Report;
    record @2 :Rejected;     # a bad record that the pipeline does not skip
    unavailable @3 :Text;
    changed @4 :Text;
    denied @5 :Text;
    invalid @6 :Text;
    memory @7 :Text;
  }
}

struct Report {
  slices @0 :List(SliceProgress);   # one for each slice of the task
  rejected @1 :List(Rejected);
  notices @2 :List(Text);
}

struct SliceProgress {
  nextOffset @0 :Int64;
  bytes @1 :UInt64;
  rows @2 :UInt64;
  filtered @3 :UInt64;
  tombstones @4 :UInt64;
  end @5 :FilePosition;      # optional
  leaderEpoch @6 :Int32 = -1;
  deletions @7 :UInt64;      # the part of `rows` that deletes
}

enum RejectKind {
  parser @0;
  constraint @1;
  duplicateKey @2;
}

struct Rejected {
  union {
    file :group {
      name @0 :Text;
      line @1 :UInt64;       # from 1; 0: the whole file
    }
    message :group {
      partition @2 :Int32;
      offset @3 :Int64;
    }
  }
  kind @4 :RejectKind;
  column @5 :Text;           # optional
  reason @6 :Text;
  bytes @7 :Data;
}

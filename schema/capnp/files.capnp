# Shares of files that leaves read for a query. The coordinator has found out what the files hold.
@0xa7f1ba0ea4c12847;

struct Share {
  tables @0 :List(Table);
  version @1 :Text;          # of the program: another one may understand texts otherwise
}

struct Table {
  name @0 :Text;             # by which the plan scans it
  options @1 :List(Option);  # as the statement has them
  forms @2 :List(Option);    # of numbers and dates, for files that do not show theirs
  columns @3 :Data;          # a message of plan.capnp, whose output they are
  constants @4 :Data;        # an Arrow IPC stream: the last columns, of which each file has one value; a row for each file
  files @5 :List(File);
  count @6 :UInt64;          # files of the whole table
  first @7 :Bool;            # the first of them is the first here
  # The following fields need feature level 1.
  splitsText @8 :Bool;       # delimited text is read by byte ranges
  target @9 :Target;         # set for COPY and LOAD DATA; `constants` then has the values of `key=value` folders
  # The following field needs feature level 2.
  snapshot @10 :Snapshot;    # set for an Iceberg or Delta Lake table, which has only a name besides
}

# The leaf reads the metadata itself, and selects its share of the files.
struct Snapshot {
  identity @0 :Data;         # JSON that pins the version, as io/lake writes it
  share @1 :UInt32;
  of @2 :UInt32;
}

# The table whose column types and defaults the files are parsed with.
struct Target {
  table @0 :Text;
  order @1 :List(Text);      # the column list of the statement
  zone @2 :Text;             # of timestamps without an offset
  dialect @3 :UInt8;         # the flags of the assignment cast; other than 0 needs feature level 2
}

struct Option {
  name @0 :Text;
  value @1 :Text;
}

struct File {
  folder @0 :UInt32;         # which of the folders whose files the node reads
  name @1 :Text;             # its path below that
  bytes @2 :UInt64;
  changed @3 :UInt64;        # the time of its last change, in nanoseconds since 1970
  from @4 :UInt64;           # the part that is read: what has its middle between these bytes
  to @5 :UInt64;
  # The following fields need feature level 1.
  remote @6 :Bool;           # `name` is an S3 URL, which the leaf checks against its own list and opens with its own credentials
  etag @7 :Text;             # of a remote file; empty: one leaf reads all of it, and `bytes` is an estimate
}

# The footer of a segment file; docs/development/format.md draws the file around it.
@0xb1a6c5d40f3e9a71;

# What a column holds, independent of SQL spelling.
enum TypeKind {
  boolean @0;
  int8 @1;
  int16 @2;
  int32 @3;
  int64 @4;
  uint8 @5;
  uint16 @6;
  uint32 @7;
  uint64 @8;
  float32 @9;
  float64 @10;
  decimal64 @11;   # precision and scale given
  decimal128 @12;  # precision and scale given
  date32 @13;
  timestampMicros @14;
  utf8 @15;
  binary @16;
  time64Micros @17; # microseconds since midnight
  interval @18;    # months, days, nanoseconds
  list @19;
  record @20;      # STRUCT
  map @21;         # of records with a key and a value
  vector @22;
}

struct ColumnType {
  kind @0 :TypeKind;
  precision @1 :UInt8;
  scale @2 :Int8;
  width @3 :UInt32;            # the fields of a record, or the dimension of a vector
  fields @4 :List(TypeField);  # of the outermost type only: all fields within it, in preorder
}

# An element or field of a nested type, as in Arrow.
struct TypeField {
  name @0 :Text;
  type @1 :ColumnType;
  nullable @2 :Bool;
  metadata @3 :List(Text);     # keys and values in turn; they give the logical type
}

# A range of bytes of the file. `length` 0: absent.
struct Blob {
  offset @0 :UInt64;
  length @1 :UInt64;
  checksum @2 :UInt64;  # CRC-64/NVME of the bytes
  pages @3 :Data;       # CRC-32C of each page, 4 bytes each; empty: the blob is one page
}

# Smallest and largest value that is not NULL.
struct Bounds {
  union {
    none @0 :Void;       # every value is NULL
    integer :group {     # two's complement, 128 bits in two halves
      minLow @1 :UInt64;
      minHigh @2 :Int64;
      maxLow @3 :UInt64;
      maxHigh @4 :Int64;
    }
    float :group {
      min @5 :Float64;
      max @6 :Float64;
    }
    bytes :group {
      min @7 :Data;
      max @8 :Data;
      minExact @9 :Bool;      # otherwise `min` is a lower bound: a long value was cut
      maxExact @10 :Bool;     # otherwise `max` is an upper bound
      maxUnbounded @11 :Bool; # `max` is empty and bounds nothing
    }
  }
}

struct Column {
  type @0 :ColumnType;
  encoding @1 :UInt8;        # the tag of the encoding
  data @2 :Blob;             # the encoded values, 64-byte aligned
  blockZones @3 :Blob;       # zone maps of the 1024-row blocks
  bitmapIndex @4 :Blob;      # one Roaring bitmap per distinct value, if it pays
  nulls @5 :UInt64;
  bounds @6 :Bounds;
  distinct @7 :UInt64;       # estimate
  sketch @8 :Data;           # distinct-count sketch, mergeable over segments
  rawBytes @9 :UInt64;       # size of the values before encoding
  mostFrequent @10 :UInt32;  # rows of the most frequent value, about; 0: none stands out, or it is not known
  tenthFrequent @11 :UInt32; # the same of the tenth most frequent one
  children @12 :List(Column); # the fields of a struct, or the shredded paths of JSON
  rows @13 :UInt32;          # of a child; 0: those of its parent
  collated @14 :CollatedSummary; # of strings with a collation; needs directory version 5
}

# The zone maps of a column's collation keys.
struct CollatedSummary {
  collation @0 :UInt16;
  bounds @1 :Bounds;
  blockZones @2 :Blob;       # follows the column's bitmap index
  leastRow @3 :UInt32;       # a row with the least key
  greatestRow @4 :UInt32;
  printable @5 :Bool;        # all strings are printable ASCII
  aliasedLow @6 :UInt64;     # one bit for each ASCII character, in lower case, that LIKE matches
  aliasedHigh @7 :UInt64;    # with a character of these strings outside of printable ASCII
  letters @8 :UInt64;        # one bit for each byte from 64 to 127 that occurs
  padded @9 :Bool;           # a string ends in a space
}

struct SegmentFooter {
  rows @0 :UInt64;
  columns @1 :List(Column);
}

//! Hashes, encodings of bytes and numbers, and identifiers.

use super::{Gives, family};
use crate::DataType;

family! {
    /// Hashes, encodings of bytes and numbers, and identifiers.
    HashFunction {
        Md5 "md5" (value: Bytes) -> Gives::TEXT, [],
            "MD5 hash as a hexadecimal string.", "md5('abc')" => "900150983cd24fb0d6963f7d28e17f72";
        Sha1 "sha1" / "sha" (value: Bytes) -> Gives::TEXT, [], "SHA-1 hash as a hexadecimal string.",
            "sha1('abc')" => "a9993e364706816aba3e25717850c26c9cd0d89d";
        Sha224 "sha224" (value: Bytes) -> Gives::TEXT, [], "SHA-224 hash as a hexadecimal string.",
            "left(sha224('abc'), 8)" => "23097d22";
        Sha256 "sha256" (value: Bytes) -> Gives::TEXT, [], "SHA-256 hash as a hexadecimal string.",
            "left(sha256('abc'), 8)" => "ba7816bf";
        Sha384 "sha384" (value: Bytes) -> Gives::TEXT, [], "SHA-384 hash as a hexadecimal string.",
            "left(sha384('abc'), 8)" => "cb00753f";
        Sha512 "sha512" (value: Bytes) -> Gives::TEXT, [], "SHA-512 hash as a hexadecimal string.",
            "left(sha512('abc'), 8)" => "ddaf35a1";
        Sha2 "sha2" (value: Bytes, bits: Integer) -> Gives::TEXT, [],
            "SHA-2 hash of 224, 256, 384 or 512 bits as a hexadecimal string; NULL for an unsupported length.",
            "left(sha2('abc', 256), 8)" => "ba7816bf";
        Digest "digest" (value: Bytes, algorithm: Text) -> Gives::BINARY, [fallible],
            "Binary hash using md5, sha1, sha224, sha256, sha384, sha512, blake2s, blake2b or blake3.",
            "hex(digest('abc', 'md5'))" => "900150983CD24FB0D6963F7D28E17F72";
        Crc32 "crc32" (value: Bytes) -> Gives::BIGINT, [], "CRC-32 checksum.", "crc32('MySQL')" => "3259397556";
        Hash "hash" (value: Text) -> Gives::Type(DataType::UInt64), [repeats, own_nulls],
            "Non-cryptographic 64-bit hash of the arguments as strings, for sampling and bucketing. Specific to Stoa and stable across versions.",
            "hash('abc') % 1000" => "870";
        Encode "encode" (value: Bytes, encoding: Text) -> Gives::TEXT, [fallible],
            "Encodes binary data as `hex` or `base64`.", "encode('abc', 'base64')" => "YWJj";
        Decode "decode" (text: Bytes, encoding: Text) -> Gives::BINARY, [fallible],
            "Decodes a `hex` or `base64` string to binary data.", "CAST(decode('616263', 'hex') AS TEXT)" => "abc";
        Hex "hex" (value: Any) -> Gives::TEXT, [fallible],
            "Converts an integer, or the bytes of a string, to uppercase hexadecimal.",
            "hex(255)" => "FF", "hex('abc')" => "616263";
        ToHex "to_hex" (number: Integer) -> Gives::TEXT, [],
            "Converts an integer to lowercase hexadecimal.", "to_hex(255)" => "ff";
        Unhex "unhex" (text: Text) -> Gives::BINARY, [],
            "Decodes a hexadecimal string; NULL if the input is invalid.", "CAST(unhex('616263') AS TEXT)" => "abc";
        ToBase64 "to_base64" (value: Bytes) -> Gives::TEXT, [],
            "Encodes binary data as base64, wrapped at 76 characters.", "to_base64('abc')" => "YWJj";
        FromBase64 "from_base64" (text: Text) -> Gives::BINARY, [],
            "Decodes a base64 string; NULL if the input is invalid.", "CAST(from_base64('YWJj') AS TEXT)" => "abc";
        UrlEncode "url_encode" (text: Text) -> Gives::TEXT, [],
            "Percent-encodes every byte except ASCII letters, digits and `-._~`.",
            "url_encode('a b&c')" => "a%20b%26c";
        UrlDecode "url_decode" (text: Text) -> Gives::TEXT, [],
            "Decodes a percent-encoded string.", "url_decode('a%20b%26c')" => "a b&c";
        Bin "bin" (number: Integer) -> Gives::TEXT, [], "Converts an integer to base 2.", "bin(12)" => "1100";
        Convert "conv" (number: Text, from: Integer, to: Integer) -> Gives::TEXT, [],
            "Converts an integer between bases 2 to 36; NULL for an unsupported base.", "conv('a', 16, 2)" => "1010";
        AddressNumber "inet_aton" (address: Text) -> Gives::BIGINT, [],
            "Converts an IPv4 address to an integer; NULL if the address is invalid.", "inet_aton('10.0.5.9')" => "167773449";
        AddressText "inet_ntoa" (number: Integer) -> Gives::TEXT, [],
            "Converts an integer to an IPv4 address; NULL if it is out of range.", "inet_ntoa(167773449)" => "10.0.5.9";
        Uuid "uuid" / "gen_random_uuid" / "uuidv4" () -> Gives::TEXT, [volatile],
            "Generates a random (version 4) UUID for each row.", "length(uuid())" => "36";
        TimeUuid "uuidv7" () -> Gives::TEXT, [volatile],
            "Generates a time-ordered (version 7) UUID with millisecond precision.", "substr(uuidv7(), 15, 1)" => "7";
    }
}

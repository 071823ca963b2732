//! Hashes, encodings of bytes and numbers, and identifiers.

use super::{Gives, family};
use crate::DataType;

family! {
    /// Hashes, encodings of bytes and numbers, and identifiers.
    HashFunction {
        Md5 "md5" (value: Bytes) -> Gives::TEXT, [], "The MD5 hash in hexadecimal digits.", "md5('abc')" => "900150983cd24fb0d6963f7d28e17f72";
        Sha1 "sha1" / "sha" (value: Bytes) -> Gives::TEXT, [], "The SHA-1 hash in hexadecimal digits.",
            "sha1('abc')" => "a9993e364706816aba3e25717850c26c9cd0d89d";
        Sha224 "sha224" (value: Bytes) -> Gives::TEXT, [], "The SHA-224 hash in hexadecimal digits.",
            "left(sha224('abc'), 8)" => "23097d22";
        Sha256 "sha256" (value: Bytes) -> Gives::TEXT, [], "The SHA-256 hash in hexadecimal digits.",
            "left(sha256('abc'), 8)" => "ba7816bf";
        Sha384 "sha384" (value: Bytes) -> Gives::TEXT, [], "The SHA-384 hash in hexadecimal digits.",
            "left(sha384('abc'), 8)" => "cb00753f";
        Sha512 "sha512" (value: Bytes) -> Gives::TEXT, [], "The SHA-512 hash in hexadecimal digits.",
            "left(sha512('abc'), 8)" => "ddaf35a1";
        Sha2 "sha2" (value: Bytes, bits: Integer) -> Gives::TEXT, [],
            "The SHA-2 hash of 224, 256, 384 or 512 bits in hexadecimal digits; NULL for another length.", "left(sha2('abc', 256), 8)" => "ba7816bf";
        Digest "digest" (value: Bytes, algorithm: Text) -> Gives::BINARY, [fallible],
            "The bytes of a hash: md5, sha1, sha224, sha256, sha384, sha512, blake2s, blake2b or blake3.", "hex(digest('abc', 'md5'))" => "900150983CD24FB0D6963F7D28E17F72";
        Crc32 "crc32" (value: Bytes) -> Gives::BIGINT, [], "The CRC-32 checksum.", "crc32('MySQL')" => "3259397556";
        Hash "hash" (value: Text) -> Gives::Type(DataType::UInt64), [repeats, own_nulls],
            "A number of 64 bits for the texts of values, the same in every version: for samples and buckets, not for secrets. Other systems give other numbers.",
            "hash('abc') % 1000" => "870";
        Encode "encode" (value: Bytes, encoding: Text) -> Gives::TEXT, [fallible],
            "Bytes as a text: in `hex` or `base64`.", "encode('abc', 'base64')" => "YWJj";
        Decode "decode" (text: Bytes, encoding: Text) -> Gives::BINARY, [fallible],
            "The bytes of a text in `hex` or `base64`.", "CAST(decode('616263', 'hex') AS TEXT)" => "abc";
        Hex "hex" (value: Any) -> Gives::TEXT, [fallible],
            "An integer, or the bytes of a text, in hexadecimal digits.", "hex(255)" => "FF", "hex('abc')" => "616263";
        ToHex "to_hex" (number: Integer) -> Gives::TEXT, [], "An integer in small hexadecimal digits.", "to_hex(255)" => "ff";
        Unhex "unhex" (text: Text) -> Gives::BINARY, [],
            "The bytes of hexadecimal digits; NULL for a text that has others.", "CAST(unhex('616263') AS TEXT)" => "abc";
        ToBase64 "to_base64" (value: Bytes) -> Gives::TEXT, [],
            "Bytes in base64, in lines of 76 characters.", "to_base64('abc')" => "YWJj";
        FromBase64 "from_base64" (text: Text) -> Gives::BINARY, [],
            "The bytes of a text in base64; NULL for a text that is none.", "CAST(from_base64('YWJj') AS TEXT)" => "abc";
        UrlEncode "url_encode" (text: Text) -> Gives::TEXT, [],
            "A text as a part of an address: bytes other than letters, digits and `-._~` are written as `%` and their digits.",
            "url_encode('a b&c')" => "a%20b%26c";
        UrlDecode "url_decode" (text: Text) -> Gives::TEXT, [],
            "The text that such a part stands for.", "url_decode('a%20b%26c')" => "a b&c";
        Bin "bin" (number: Integer) -> Gives::TEXT, [], "An integer in binary digits.", "bin(12)" => "1100";
        Convert "conv" (number: Text, from: Integer, to: Integer) -> Gives::TEXT, [],
            "An integer that is written to one base, from 2 to 36, written to another; NULL for other bases.", "conv('a', 16, 2)" => "1010";
        AddressNumber "inet_aton" (address: Text) -> Gives::BIGINT, [],
            "The number of an IPv4 address; NULL for another text.", "inet_aton('10.0.5.9')" => "167773449";
        AddressText "inet_ntoa" (number: Integer) -> Gives::TEXT, [],
            "The IPv4 address of a number; NULL if there is none.", "inet_ntoa(167773449)" => "10.0.5.9";
        Uuid "uuid" / "gen_random_uuid" / "uuidv4" () -> Gives::TEXT, [volatile],
            "A random UUID, another one for each row.", "length(uuid())" => "36";
        TimeUuid "uuidv7" () -> Gives::TEXT, [volatile],
            "The same with the current millisecond in front, so that later ones are larger.", "substr(uuidv7(), 15, 1)" => "7";
    }
}

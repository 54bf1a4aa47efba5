package policy

import (
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// A key's hash has two text forms: the fingerprint, which operators type, and the hexadecimal ID in
// the access log.

// FingerprintPrefix begins every fingerprint.
const FingerprintPrefix = "fp:"

func fingerprintDigits() *base32.Encoding {
	return base32.NewEncoding("0123456789abcdefghjkmnpqrstvwxyz") // omits easily confused letters
}

// Fingerprint formats the hash of a key for operators. It ends in a checksum, so that a mistyped
// fingerprint, or one from another limit, is rejected instead of selecting some other key.
func Fingerprint(limit string, hash uint64) string {
	b := binary.BigEndian.AppendUint64(nil, hash)
	b = binary.BigEndian.AppendUint16(b, uint16(crc32.ChecksumIEEE(append([]byte(limit), b...))))
	return FingerprintPrefix + fingerprintDigits().EncodeToString(b)
}

// HasFingerprintPrefix reports whether a text begins with FingerprintPrefix in any letter case.
func HasFingerprintPrefix(text string) bool { return hasPrefixFold(text, FingerprintPrefix) }

func digitsOf(text string) string {
	return strings.TrimPrefix(strings.ToLower(strings.TrimSpace(text)), FingerprintPrefix)
}

// ParseFingerprint is the inverse of Fingerprint. The prefix may be missing.
func ParseFingerprint(limit, text string) (hash uint64, ok bool) {
	text = digitsOf(text)
	b, err := fingerprintDigits().DecodeString(text)
	if err != nil || len(b) < 8 {
		return 0, false
	}
	hash = binary.BigEndian.Uint64(b)
	return hash, Fingerprint(limit, hash) == FingerprintPrefix+text
}

// KeyID writes the hash of a key as the access log's key_id.
func KeyID(hash uint64) string { return fmt.Sprintf("%016x", hash) }

// ParseKeyID is the inverse of KeyID. FingerprintPrefix may stand before the digits.
func ParseKeyID(text string) (hash uint64, ok bool) {
	text = digitsOf(text)
	hash, err := strconv.ParseUint(text, 16, 64)
	return hash, err == nil && len(text) == 16
}

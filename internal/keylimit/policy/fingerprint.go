package policy

import (
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// A key's hash has two spellings. The fingerprint is for people. The ID is hexadecimal, as the
// access log has always written it.

// FingerprintPrefix begins every fingerprint.
const FingerprintPrefix = "fp:"

func fingerprintDigits() *base32.Encoding {
	return base32.NewEncoding("0123456789abcdefghjkmnpqrstvwxyz") // without letters that look like others
}

// Fingerprint writes the hash of a key for people. Its last digits are a check, so that a mistyped
// one, or one of another limit, is refused and does not name some other key.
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

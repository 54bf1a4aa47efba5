package clearance

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"time"
)

// puzzleWork makes a solution take 32,768 hashes on average, and 150,000 for one visitor in a hundred.
// One more bit would keep that visitor waiting for about two seconds on a slow phone.
const puzzleWork = 15

// nonce solves a puzzle if the SHA-256 of the token, followed by the nonce, begins with as many zero
// bits as the token demands. internal/edge/page/challenge.js searches for one.
type nonce [4]byte

// Puzzle returns a token that gives the visitor the clearance c once it is solved.
func (ks Keys) Puzzle(v Visitor, c Clearance, ttl time.Duration) Token {
	return ks.sign(v, c, ttl, puzzleWork)
}

func (t *Token) solvedBy(n nonce) bool {
	sum := sha256.Sum256(append(append(make([]byte, 0, len(t)+len(n)), t[:]...), n[:]...))
	return bits.LeadingZeros32(binary.BigEndian.Uint32(sum[:])) >= int(t[workAt])
}

// ParsePuzzle is ParseToken for a puzzle with the usual amount of work. It does not check the signature.
func ParsePuzzle(text string) (t Token, ok bool) {
	t, ok = ParseToken(text)
	return t, ok && t[workAt] == puzzleWork
}

// Solve does the work of the challenge page, for tests and load generators. It takes a puzzle in
// hexadecimal, and returns the value of [ProofCookie], or "" if the text is not such a puzzle.
func Solve(puzzle string) string {
	t, ok := ParsePuzzle(puzzle)
	if !ok {
		return ""
	}
	var n nonce
	for i := uint32(1); !t.solvedBy(n); i++ {
		binary.BigEndian.PutUint32(n[:], i)
	}
	return puzzle + "." + hex.EncodeToString(n[:])
}

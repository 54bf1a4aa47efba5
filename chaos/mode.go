package chaos

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator/ledger"
)

// Mode selects the variant of the protocol and of the faults that a simulation run tests.
type Mode uint8

// The modes of a run.
const (
	// Plain is the product as it ships: some nodes with a disk, some without.
	Plain Mode = iota
	// NoRelease drops the messages by which a borrower returns a loan early. Safety must not depend
	// on them: rule "release" only saves time.
	NoRelease
	// NoDurable runs all nodes without a disk.
	NoDurable
	// FastQuarantine gives all nodes a disk and restarts them quickly, to test the early end of the
	// wait after a restart (rule "short-quarantine").
	FastQuarantine
	// MajorityProof requires a strict majority of peers to confirm every restart.
	MajorityProof
	// ForcedRemoval makes operators force dead nodes out of the roster often (rule "force-waits").
	ForcedRemoval
	// MixedVersions encodes gossip rows as packets, and adds fields of a later protocol version to
	// some of them.
	MixedVersions

	modeCount
)

// ModeNames are the names of the modes on the command line, in their order.
const ModeNames = "plain, no-release, no-durable, fast-quarantine, majority-proof, forced-removal, mixed-versions"

// String returns the mode's name.
func (m Mode) String() string { return strings.Split(ModeNames, ", ")[m] }

// Modes returns all modes.
func Modes() []Mode {
	all := make([]Mode, modeCount)
	for i := range all {
		all[i] = Mode(i)
	}
	return all
}

// ParseMode reads a mode's name.
func ParseMode(s string) (Mode, error) {
	if m := slices.Index(strings.Split(ModeNames, ", "), s); m >= 0 {
		return Mode(m), nil
	}
	return 0, fmt.Errorf("mode %q is none of %s", s, ModeNames)
}

// ModeOf returns the mode of a seed in a campaign that rotates through all modes.
func ModeOf(seed uint64) Mode { return Mode(seed % uint64(modeCount)) }

// OfLaterVersion returns a copy of a packet as the next minor protocol version might write it: with
// a higher version number and two more fields at the end. The mode MixedVersions uses it. A packet
// is one MessagePack array, whose first field is the version.
func OfLaterVersion(packet []byte) []byte {
	const array16 = 0xdc // shorter arrays have their length in the low half of the first byte
	fields, rest := int(packet[0]&0xf), packet[1:]
	if packet[0] == array16 {
		fields, rest = int(packet[1])<<8|int(packet[2]), packet[3:]
	}
	fields += 2
	return slices.Concat([]byte{array16, byte(fields >> 8), byte(fields), rest[0] + 1}, rest[1:], []byte{0xa3, 'n', 'e', 'w', 7})
}

// WithoutReleases returns a copy of the gossip row r without its loan releases, for the mode
// NoRelease.
func WithoutReleases(r *ledger.Row) *ledger.Row {
	c := *r
	c.Sections = slices.Clone(r.Sections)
	for i := range c.Sections {
		c.Sections[i].Caps = nil
	}
	return &c
}

//go:build upgrade

package upgrade

import (
	"fmt"
	"testing"
	"time"
)

// These tests check the sources of limits, the programs named in gossip rows, and the journal.

// The binaries' files never have the program's budget, so only the stored source keeps it through a reload. Only the
// rows of the other version show that the program runs, which keeps its budget through subak apply.
func TestUpgradeKeepsTheSourcesOfTheOtherVersion(t *testing.T) {
	old := lastRelease(t)
	s := newAutoShop(t, old, noProgram, "api=40/s")
	s.deploy("worker", "mail=20/s", "c")
	for round, version := range []release{thisTree, old} {
		api := []int{80, 40}[round]
		file := fmt.Sprint("api=", api, "/s")
		s.version = version
		s.deploy(noProgram, file, "a", "b")
		s.reload(file, "a", "b")
		s.operate("a", s.applying(file)+" --revert")
		s.expectRate("api", float64(api), "a", "b")
		s.expectRateToStay("mail", 20, "c")
		s.deploy("worker", "mail=20/s", "c")
	}
}

func TestUpgradeUndoesTheChangesOfTheOtherVersion(t *testing.T) {
	old := lastRelease(t)
	s := newShop(t, old, noProgram, "api=40/s")
	for _, version := range []release{thisTree, old} {
		began := time.Now()
		s.operate("a", "subak limit api 10/s")
		s.version = version
		s.deploy(noProgram, "api=40/s", abc...)
		s.operate("b", s.expectNewestChange("c", began, "subak limit at a", "budget api: limit 40/s -> 10/s"))
		s.expectRate("api", 40, abc...)
	}
}

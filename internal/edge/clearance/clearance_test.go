package clearance

import (
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// These cookies were computed from the documented format by a separate program. Browsers store
// such cookies, so they must stay valid.
const (
	goldenGrant   = "0100c2136b49d2001122334455667788e7a2389e225af850456df320bd79cc0e"
	goldenGrantV6 = "0100c2136b49d2001122334455667788880d7888e31851aceb7788c4e357048a"
	goldenProof   = "010fc2136b49d20011223344556677884cafaefb74d1ca0133bb703f993e8507.00002454"
)

var (
	keys   = Keys{NewKey([]byte("0123456789abcdef"))}
	issued = time.Unix(1_800_000_000, 0)
	golden = Clearance{ID: 0x1122334455667788, Issued: issued.Unix()}
	home   = at("example.com", "192.0.2.7")
)

func at(host, client string) Visitor { return Visitor{host, netip.MustParseAddr(client)} }

func check(cookies ...string) Clearance {
	c, _ := keys.Check(cookies, home, issued, time.Hour)
	return c
}

func TestTheStoredFormatIsUnchanged(t *testing.T) {
	puzzle := keys.Puzzle(home, golden, time.Hour)
	for _, c := range []struct{ got, want string }{
		{keys.Grant(home, golden, time.Hour, false).String(), "subak_clearance=" + goldenGrant + "; Path=/; Max-Age=3600; HttpOnly; SameSite=Lax"},
		{
			keys.Grant(at("example.com", "2001:db8:1:2::3"), golden, time.Minute, true).String(),
			"__Host-subak_clearance=" + goldenGrantV6 + "; Path=/; Max-Age=60; HttpOnly; Secure; SameSite=None",
		},
		{Solve(hex.EncodeToString(puzzle[:])), goldenProof},
	} {
		if c.got != c.want {
			t.Errorf("got %s, want %s", c.got, c.want)
		}
	}
	for _, cookie := range []string{"subak_clearance=" + goldenGrant, "a=b; __Host-subak_clearance=" + goldenGrant, "subak_proof=" + goldenProof + ";a", "a;__Host-subak_proof=" + goldenProof} {
		if got := check("other=1", cookie); got != golden {
			t.Errorf("%s: got %+v, want %+v", cookie, got, golden)
		}
	}
}

func TestAClearanceIsBoundToItsHostNetworkTimeAndCluster(t *testing.T) {
	other := NewKey([]byte("another cluster's"))
	twin := NewKey([]byte("one with the same key ID"))
	twin.id = keys[0].id
	for name, c := range map[string]struct {
		keys    Keys
		visitor Visitor
		age     time.Duration
		want    bool
	}{
		"same network":         {keys, at("example.com", "192.0.2.255"), 0, true},
		"through NAT64":        {keys, at("example.com", "64:ff9b::192.0.2.7"), 0, true},
		"next network":         {keys, at("example.com", "192.0.3.7"), 0, false},
		"unknown address":      {keys, Visitor{Host: "example.com"}, 0, false},
		"subdomain":            {keys, at("www.example.com", "192.0.2.7"), 0, false},
		"last second":          {keys, home, time.Hour, true},
		"expired":              {keys, home, time.Hour + time.Second, false},
		"issuer's clock ahead": {keys, home, -5 * time.Minute, true},
		"from the future":      {keys, home, -6 * time.Minute, false},
		"former secret":        {Keys{other, twin, keys[0]}, home, 0, true},
		"another cluster":      {Keys{other, twin}, home, 0, false},
	} {
		for _, cookie := range []string{"subak_clearance=" + goldenGrant, "subak_proof=" + goldenProof} {
			if got, presented := c.keys.Check([]string{cookie}, c.visitor, issued.Add(c.age), time.Hour); (got == golden) != c.want || !presented {
				t.Errorf("%s, %s: got %+v, want cleared: %v", name, cookie, got, c.want)
			}
		}
	}
	for client, want := range map[string]bool{"2001:db8:1:ffff::1": true, "2001:db8:0:ffff::1": false} {
		if got, _ := keys.Check([]string{"subak_clearance=" + goldenGrantV6}, at("example.com", client), issued, time.Hour); (got == golden) != want {
			t.Errorf("from %s: got %+v, want cleared: %v", client, got, want)
		}
	}
}

func TestNoEditedCookieIsValid(t *testing.T) {
	puzzle, solution, _ := strings.Cut(goldenProof, ".")
	edits := []string{"", puzzle, puzzle + ".", goldenGrant + "." + solution, goldenGrant + "0", `"` + goldenGrant + `"`, "0100" + puzzle[4:]}
	for _, value := range []string{goldenGrant, goldenProof} {
		for i := range value {
			edits = append(edits, value[:i]+value[i+1:])
			for _, c := range "0123456789abcdefABCDEF.g" {
				if edited := value[:i] + string(c) + value[i+1:]; edited != value {
					edits = append(edits, edited)
				}
			}
		}
	}
	for _, value := range edits {
		if got := check("subak_clearance="+value, "subak_proof="+value); got.ID != 0 {
			t.Errorf("%s is valid", value)
		}
	}
}

func TestAllSolutionsOfAPuzzleGiveOneIdentity(t *testing.T) {
	puzzle, found := keys.Puzzle(home, golden, time.Hour), 0
	for i := uint32(0); found < 3; i++ {
		var n nonce
		binary.BigEndian.PutUint32(n[:], i)
		if puzzle.solvedBy(n) {
			found++
			if got := check("subak_proof=" + hex.EncodeToString(puzzle[:]) + "." + hex.EncodeToString(n[:])); got != golden {
				t.Errorf("solution %d: got %+v, want %+v", i, got, golden)
			}
		}
	}
}

func TestTheNewestOfAtMostFourCookiesCounts(t *testing.T) {
	renewed := Clearance{ID: golden.ID, Issued: golden.Issued + 1}
	old, fresh, junk := "subak_proof="+goldenProof+"; ", "subak_clearance="+keys.Grant(home, renewed, time.Hour, false).Value+"; ", "subak_proof=x; "
	for line, want := range map[string]Clearance{
		old + fresh: renewed, fresh + old: renewed, strings.Repeat("a=b; ", 100) + strings.Repeat(junk, 3) + old: golden, strings.Repeat(junk, 4) + old: {},
	} {
		if got := check(line); got != want {
			t.Errorf("%s: got %+v, want %+v", line, got, want)
		}
	}
}

func TestACheckDoesNotAllocate(t *testing.T) {
	lines := []string{"session=abc; subak_clearance=" + goldenGrant, "subak_proof=" + goldenProof}
	for _, v := range []Visitor{home, at(strings.Repeat("a", hostMax), "2001:db8::1"), at(strings.Repeat("a", 5000), "192.0.2.7")} {
		if n := testing.AllocsPerRun(100, func() { keys.Check(lines, v, issued, time.Hour) }); n != 0 {
			t.Errorf("got %v allocations with a host of %d bytes", n, len(v.Host))
		}
	}
}

func FuzzCheck(f *testing.F) {
	f.Add("subak_clearance=" + goldenGrant)
	f.Add("a=b;; __Host-subak_proof=" + goldenProof + "; subak_proof=.")
	f.Fuzz(func(t *testing.T, line string) {
		got, presented := keys.Check([]string{line}, home, issued, time.Hour)
		signed := strings.Contains(line, "="+goldenGrant) || strings.Contains(line, "="+goldenProof[:65])
		if got.ID != 0 && (got != golden || !signed || !presented) {
			t.Errorf("got %+v", got)
		}
	})
}

func BenchmarkCheck(b *testing.B) {
	for name, cookie := range map[string]string{"grant": "subak_clearance=" + goldenGrant, "proof": "subak_proof=" + goldenProof} {
		b.Run(name, func(b *testing.B) {
			lines := []string{"session=abcdef; " + cookie}
			b.ReportAllocs()
			for b.Loop() {
				keys.Check(lines, home, issued, time.Hour)
			}
		})
	}
}

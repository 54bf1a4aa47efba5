//go:build slow

package nodes

import (
	"cmp"
	"flag"
	"strconv"
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
)

var oneScript = flag.String("script", "", "an operator's routine to run instead of the generated ones")

func TestGeneratedRoutinesKeepTheLaws(t *testing.T) {
	if *oneScript != "" {
		runScript(t, *oneScript)
		return
	}
	for seed := *from; seed < *from+cmp.Or(*seeds, tier.Pick[uint64](2, 6, 90)); seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			runScript(t, generateScript(seed))
		})
	}
}

func TestScriptedRoutinesKeepTheLaws(t *testing.T) {
	for _, tc := range []struct{ name, script string }{
		{"retire a stopped node", "111111 0%: stop e; commit-remove e; reload abcd; advice abcd; restart abcd"},
		{"forget during maintenance", "322211 0%: stop a; crash e; forget e; commit-quota 2000; reload bcd; restart bcd; start a"},
		{"a forgotten machine boots", "111111 0%: cut e; quota 1100 e & quota 1200 e & quota 1300 e & quota 1400 e; crash e & heal; forget e; limit 20 a; quota 2000 a; start e"},
		{"a removal after one that was interrupted", "111111 0%: commit-remove c; crash e & reload a; commit-remove d; reload ab; restart b; start e"},
		{"the node that interrupted a change returns", "111111 0%: commit-remove a; crash e & reload b; cut b; start e"},
		{"it returns while the change cannot finish", "111111 0%: commit-remove a; crash e & reload b; cut b & limit 20 d; start e"},
		{"a change during maintenance", "322211 0%: stop a; quota 2000 b; limit 80 b; start a"},
		{"a raise and restarts during a takeover", "322211 100%: crash a; limit 80 b; restart bcde"},
		{"an old emergency limit returns", "111111 0%: cut e; limit 25 a & limit 10 ae; crash e & heal; limit 50 a; start e"},
		{"a postponed node joins after a forget", "111111 0%: stop e; commit-add f; reload a; forget e; install f"},
		{"deploys under an emergency limit", "111111 0%: limit 17 a; commit-listener; reload abcde; commit-quota 2000; reload abcde"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			runScript(t, tc.script)
		})
	}
}

package cli

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyPagesThatNobodyWritesToAreDropped(t *testing.T) {
	const maps = `00400000-00c5b000 r-xp 00000000 fd:00 1052 /usr/bin/subak
00c5b000-01a00000 r--p 0085b000 fd:00 1052 /usr/bin/subak
01a00000-01aa0000 rw-p 01600000 fd:00 1052 /usr/bin/subak
01aa0000-01ad0000 rw-p 00000000 00:00 0
7f00-7f10 r--p 00000000 fd:00 77 /lib/libc.so.6
zz-yy r--p 00000000 fd:00 1052 /usr/bin/subak
short
`
	got := readOnlyMappings(strings.NewReader(maps), "/usr/bin/subak")
	if want := []addressRange{{0x400000, 0xc5b000}, {0xc5b000, 0x1a00000}}; !slices.Equal(got, want) {
		t.Errorf("%x, want %x", got, want)
	}
}

func TestStartupMemoryIsReleasedOnlyAfterALoadHasEnded(t *testing.T) {
	for name, tc := range map[string]struct {
		perSecond time.Duration // of CPU time
		want      []int         // seconds after the start
	}{
		"a light load": {50 * time.Millisecond, []int{0, 1, 3, 7}},
		"a flood":      {200 * time.Millisecond, []int{0, 61, 63, 67}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			seconds := func() int { return int(time.Since(began) / time.Second) }
			usedInFirstMinute := func() time.Duration { return time.Duration(min(seconds(), 60)) * tc.perSecond }
			var got []int
			afterStartup(t.Context(), usedInFirstMinute, func() { got = append(got, seconds()) })
			if !slices.Equal(got, tc.want) {
				t.Errorf("%s: released at %v s, want %v", name, got, tc.want)
			}
		})
	}
}

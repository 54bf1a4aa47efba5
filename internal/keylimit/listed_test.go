package keylimit_test

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

type overrideMap map[uint64]keylimit.Override

func (m overrideMap) Find(key uint64) (keylimit.Override, bool) {
	o, found := m[key]
	return o, found
}

// listedEntry returns a limit of 1/min with the plan pro, and with a file unless text is empty.
func listedEntry(t *testing.T, source policy.Source, text string, env keylimit.Environment) *keylimit.Entry {
	l := keylimittest.Limit(1, source)
	l.Plans = map[string]policy.Allowed{"pro": keylimittest.PerMinute(2)}
	l.Keys = map[string]policy.Allowed{"both.example": keylimittest.PerMinute(3), "*.keys.example": keylimittest.PerMinute(4)}
	if text != "" {
		list, err := keyfile.Read(strings.NewReader(text), &l, (&config.KeysFile{Limit: l}).ParseAmounts)
		if err != nil {
			t.Fatal(err)
		}
		env.Files = []*keyfile.List{list}
	}
	return keylimit.NewLimits([]policy.Limit{l}, env).Entries[0]
}

func TestAHostIsCountedUnderItsMostSpecificEntry(t *testing.T) {
	const file = "both.example,10/min\nset.example,11/min\n*.shop.example,12/min\n*.eu.shop.example,13/min\nvip.shop.example,14/min\n"
	overrides := overrideMap{}
	e := listedEntry(t, policy.Source{From: policy.Host}, file, keylimit.Environment{Secret: keylimit.Secret{1}, Overrides: overrides})
	for _, host := range []string{"set.example", "set.shop.example", "new.example"} {
		overrides[e.Hash([]byte(host)).ID] = keylimit.Override{Allowed: new(keylimittest.PerMinute(99))}
	}
	overrides[e.Hash([]byte("reset.example")).ID] = keylimit.Override{Reset: 1}
	for host, want := range map[string]string{
		"both.example":       "both.example 3/min keys",
		"set.example":        "set.example 99/min override",
		"a.keys.example":     "*.keys.example 4/min keys",
		"a.shop.example":     "*.shop.example 12/min keys_file",
		"eu.shop.example":    "*.shop.example 12/min keys_file",
		"a.eu.shop.example":  "*.eu.shop.example 13/min keys_file",
		"vip.shop.example":   "vip.shop.example 14/min keys_file",
		"a.vip.shop.example": "*.shop.example 12/min keys_file",
		"set.shop.example":   "set.shop.example 99/min override",
		"new.example":        "new.example 99/min override",
		"shop.example":       "(unlisted) 2/min plan",
		"ashop.example":      "(unlisted) 2/min plan",
		"reset.example":      "(unlisted) 2/min plan",
		"":                   "(unlisted) 2/min plan",
		strings.Repeat("a.", 5000) + "shop.example": "*.shop.example 12/min keys_file",
	} {
		key, name, public := e.Resolve([]byte(host))
		allowed, _ := e.AllowedFor(key, "pro")
		if got := string(name) + " " + allowed.String() + " " + string(e.Source(key, "pro")); got != want || !public || key != e.Hash(name) {
			t.Errorf("%.40s: %s, public %t, want %s", host, got, public, want)
		}
		if e.ByID(key.ID) != key || !strings.HasSuffix(want, "override") && e.NameOf(key.ID) != string(name) {
			t.Errorf("%.40s: its hash leads to %q, or to other amounts", host, e.NameOf(key.ID))
		}
		text := make([]byte, len(host))
		if n := testing.AllocsPerRun(10, func() { copy(text, host); e.Resolve(text) }); n != 0 {
			t.Errorf("%.40s: %v allocations", host, n)
		}
	}
}

func TestOtherUnlistedKeysKeepTheirCountsAndStayHidden(t *testing.T) {
	hosts := listedEntry(t, policy.Source{From: policy.Host}, "", keylimit.Environment{})
	secrets := listedEntry(t, policy.Source{From: policy.Header, Name: "K"}, "listed.example,10/min\n", keylimit.Environment{})
	for _, tc := range []struct {
		entry      *keylimit.Entry
		text, want string
	}{{hosts, "a.b.example", "1/min"}, {secrets, "a.keys.example", "1/min"}, {secrets, "listed.example", "10/min"}} {
		key, name, public := tc.entry.Resolve([]byte(tc.text))
		if got := tc.entry.Configured(tc.entry.ByID(key.ID), "").String(); string(name) != tc.text || public || got != tc.want || tc.entry.NameOf(key.ID) != "" {
			t.Errorf("%s is counted as %s with %s, public %t", tc.text, name, got, public)
		}
	}
}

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
		list, err := keyfile.Read(strings.NewReader(text), &l, (&config.KeysFile{Limit: l}).ParseAmounts, nil)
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

func TestWWWAndAliasesShareTheirDomainsLine(t *testing.T) {
	const file = "*.shop.example,same as shop.example\nshop.example,10/min\nshop.test,Same as SHOP.example\nvip.shop.example,11/min\n" +
		"blog.example,12/min\nwww.blog.example,13/min\nwild.example,14/min\n*.wild.example,15/min\nplain.example,16/min\n" +
		"set.test,same as shop.example\nlost.wild.example,same as nowhere.example\n"
	overrides := overrideMap{}
	e := listedEntry(t, policy.Source{From: policy.Host}, file, keylimit.Environment{Overrides: overrides})
	overrides[e.Hash([]byte("set.test")).ID] = keylimit.Override{Allowed: new(keylimittest.PerMinute(99))}
	for host, want := range map[string]string{
		"www.plain.example":     "plain.example 16/min",
		"www.both.example":      "both.example 3/min",
		"www.blog.example":      "www.blog.example 13/min",
		"www.wild.example":      "*.wild.example 15/min",
		"shop.test":             "shop.example 10/min",
		"www.shop.test":         "shop.example 10/min",
		"static.shop.example":   "shop.example 10/min",
		"vip.shop.example":      "vip.shop.example 11/min",
		"set.test":              "set.test 99/min",
		"lost.wild.example":     "*.wild.example 15/min",
		"www.www.plain.example": "(unlisted) 1/min",
		"wwwplain.example":      "(unlisted) 1/min",
		"static.plain.example":  "(unlisted) 1/min",
		"www.":                  "(unlisted) 1/min",
	} {
		key, name, _ := e.Resolve([]byte(host))
		allowed, _ := e.AllowedFor(key, "")
		if got := string(name) + " " + allowed.String(); got != want || key != e.Hash(name) {
			t.Errorf("%s: %s, want %s", host, got, want)
		}
		text := make([]byte, len(host))
		if n := testing.AllocsPerRun(10, func() { copy(text, host); e.Resolve(text) }); n != 0 {
			t.Errorf("%s: %v allocations", host, n)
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

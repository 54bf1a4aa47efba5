package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckingReadsEveryFileOfKeys(t *testing.T) {
	for text, want := range map[string]string{
		"a.example,1/s\nb.example,7\n*.c.example,2/s\n": `keys_file: line 2: "b.example": "7" has no period`,
		"a.example,1/s\n*.c.example,2/s\n":              "keys in the file: 2",
		"domain,limit\n":                                "keys_file: the file has no keys",
		"":                                              "is not there yet",
	} {
		path := filepath.Join(t.TempDir(), "domains.csv")
		if text != "" {
			os.WriteFile(path, []byte(text), 0o600)
		}
		// Only the file has the amounts that the classes need.
		c, err := loadKeyed(t, keyedDoor+"key_limits: [{name: site, per: {host: true}, limit: blocked, classes: [{name: all}], keys_file: "+path+"}]\n")
		if err != nil {
			t.Fatal(err)
		}
		summary := c.Summary()
		warnings, faults := c.CheckKeysFiles(summary)
		got := fmt.Sprint(warnings, summary.KeyLimits)
		if len(faults) > 0 {
			got = faults.Error()
		}
		if usable := strings.HasPrefix(want, "keys in the file"); !strings.Contains(got, want) || (c.CheckKeyFiles() == nil) != usable {
			t.Errorf("%q: %s and %v, want %q", text, got, c.CheckKeyFiles(), want)
		}
	}
}

func TestTwoSpellingsOfAHostAreAnError(t *testing.T) {
	for _, fields := range []string{
		`per: {host: true}, keys: {"[2001:db8:0::1]": 2/s, "[2001:db8::1]": 3/s}`,
		`per: {header: Host}, keys: {a.example: 3/s, a.example.: 2/s}`,
	} {
		if _, err := loadKeyed(t, keyedDoor+oneKeyLimit("limit: 1/s, "+fields)); !strings.Contains(fmt.Sprint(err), "has the same host") {
			t.Errorf("%s: got %v", fields, err)
		}
	}
}

func TestHostsInKeysAreSpelledAsInRequests(t *testing.T) {
	load := func(keys string) (*Config, error) {
		return loadKeyed(t, keyedDoor+"key_limits: [{name: site, per: {host: true}, limit: 1/s, keys: {"+keys+"}}]\n")
	}
	c, err := load(`BÜCHER.example.: 2/s, "*.Shop.example": 3/s`)
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(c.KeyPolicy()[0].Keys); got != "map[*.shop.example:3/s xn--bcher-kva.example:2/s]" || strings.Contains(fmt.Sprint(c.Warnings()), "*") {
		t.Errorf("the keys %s and the warnings %q", got, c.Warnings())
	}
	for keys, want := range map[string]string{`"https://a.example": 2/s`: "no scheme", "a.example: 2/s, A.example.: 3/s": "has the same host"} {
		if _, err := load(keys); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", keys, err, want)
		}
	}
}

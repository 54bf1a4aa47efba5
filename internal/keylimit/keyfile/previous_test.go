package keyfile_test

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
)

func reread(t *testing.T, previous *keyfile.List, text string) *keyfile.List {
	t.Helper()
	list, err := keyfile.Read(strings.NewReader(text), perHost(), (&config.KeysFile{Limit: *perHost()}).ParseAmounts, previous)
	if err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return list
}

func TestTheKeyOfABadLineKeepsItsPreviousLine(t *testing.T) {
	const big, alias, gone, edited = "big.example,900/s,1M/month\n", "cdn.example,same as big.example\n", "gone.example,7/s\n", "a.example,2/s\n"
	previous := mustRead(t, perHost(), "a.example,1/s\n"+big+alias+gone)
	for name, c := range map[string]struct{ lines, means string }{
		"a bad amount":              {"big.example,lots\n" + alias, big + alias},
		"twice":                     {"BIG.example,lots\nbig.example\n", big},
		"and a good one":            {"big.example,lots\nbig.example,3/s\n", "big.example,3/s\n"},
		"a new key":                 {"new.example,lots\n", ""},
		"an alias with a bad cell":  {big + "cdn.example,same as\n", big + alias},
		"an alias with a bad name":  {big + "cdn.example,same as bigg.example\n", big + alias},
		"a new alias without a key": {"big.example,same as bigg.example\n", big},
		"a deleted target":          {alias, ""},
		// Any key that the file lacks may be meant.
		"a bad key":     {"https://big.example/,900/s\n", big + alias + gone},
		"an open quote": {"\"big.example,900/s\n", big + alias + gone},
	} {
		got, want := reread(t, previous, edited+c.lines), mustRead(t, perHost(), edited+c.means)
		for range 2 { // the next edit may leave the line as it is
			if got.Digest != want.Digest || got.Len() != want.Len() || got.Skipped == 0 || amountOf(got, "big.example") != amountOf(want, "big.example") {
				t.Errorf("%s: %d keys, big.example has %s, and the report is %q", name, got.Len(), amountOf(got, "big.example"), got.Report())
			}
			got = reread(t, got, edited+c.lines)
		}
		if clean := reread(t, got, edited); clean.Len() != 1 {
			t.Errorf("%s: %d keys remain without the bad line", name, clean.Len())
		}
	}
}

func TestKeptKeysNeitherOverfillAShortFileNorHideThatItIsCutOff(t *testing.T) {
	previous := mustRead(t, perHost(), domains(5000))
	short := reread(t, previous, "bad key,1/s\n"+domains(2))
	if short.Len() != 5000 || amountOf(short, "www.customer-4999.example") != "149/s" || !short.LooksCutOff(previous) {
		t.Errorf("%d keys; it looks cut off: %t", short.Len(), short.LooksCutOff(previous))
	}
	if reread(t, short, domains(2)).LooksCutOff(short) {
		t.Error("the corrected file looks cut off")
	}
}

func TestALineWithoutAKeyDoesNotKeepKeysThatAreDeletedLater(t *testing.T) {
	const footer, big, revoked = "Exported on Monday,by Ann\n", "big.example,900/s\n", "revoked.example,7/s\n"
	list := reread(t, mustRead(t, perHost(), domains(2)+big+revoked), domains(2)+big+revoked+footer)
	if list = reread(t, list, domains(2)+big+footer); list.Len() != 3 {
		t.Errorf("%d keys remain, want 3", list.Len())
	}
	if list = reread(t, list, domains(2)+"https://"+big+footer); amountOf(list, "big.example") != "900/s" || list.Len() != 3 {
		t.Errorf("after a further bad line, big.example has %s, among %d keys", amountOf(list, "big.example"), list.Len())
	}
}

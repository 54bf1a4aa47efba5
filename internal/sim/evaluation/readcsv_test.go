package evaluation

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
)

func TestATraceIsTheSameHoweverItWasSaved(t *testing.T) {
	const good = "time,location,class,demand\n1,ams,high,1.125\n1,fra,low,1250.5\n2,ams,high,7\n"
	with := func(pattern, by string) string { return regexp.MustCompile("(?m)"+pattern).ReplaceAllString(good, by) }
	forms := textfiletest.Tables(good)
	forms["capitals"] = strings.ToUpper(good)
	forms["columns reversed"] = with(`^(.*),(.*),(.*),(.*)$`, "$4,$3,$2,$1")
	forms["newest first"] = with(`^(1.*\n1.*\n)(2.*\n)`, "$2$1")
	forms["by location"] = with(`^(1,fra.*\n)(2.*\n)`, "$2$1")
	forms["dates"] = with(`^\d`, "2026-11-03 08:0$0:00")
	forms["date and time apart"] = "Date," + with(`^\d`, "$0.11.2026,8:00")
	forms["other names"] = with(`^time.*`, "Timestamp (UTC),Node,Class,Demand [req/s]")
	forms["row of units"] = with(`demand`, "demand\ns,,,1/s")
	forms["index column"] = "," + with(`^\d`, "9,$0")
	forms["thousands"] = with(`1250.5`, `"1,250.50"`)
	forms["float noise"] = with(`7$`, "6.999999999999999")
	want := [][]allocator.Rate{{1_125_000, 0, 0, 1_250_500_000}, {7_000_000, 0, 0, 0}}
	for name, text := range textfiletest.Each(forms) {
		r, err := read(text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got, _ := cyclesOf(r.Replay); !cmp.Equal(want, got) {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestIgnoredInputAndAssumptionsAreNoted(t *testing.T) {
	r, err := read("May\ntime,location,class,demand,legti\n0,ams,high,1.500,1\nTotal,,,1.500,1\n")
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"above the header on line 2", `"legti", is ignored`, "line 4 is ignored", `"1.500" on line 3 is read as a decimal point`}
	if !slices.EqualFunc(r.Notes, want, strings.Contains) {
		t.Errorf("got %q, want %q", r.Notes, want)
	}
}

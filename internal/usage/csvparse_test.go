package usage

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

const sample = header + `
2026-12,a,api,gold,79891e980747ffbd,trial,1200,1253000,7,310
2026-12,a,api,gold,40510175845988f1,1000,6,-6,0,0
2026-12,a,api,gold,other,,0,0,0,0
`

func edited(pairs ...string) []byte { return []byte(strings.NewReplacer(pairs...).Replace(sample)) }

func TestACSVSavedByASpreadsheetGivesTheSameTotals(t *testing.T) {
	want, _, _ := readSheet("2026-12", []byte(sample))
	if a := want.Classes[gold][0x79891e980747ffbd]; a != (Account{"trial", 1200, 1253000, 7, 310}) {
		t.Fatalf("the sample reads as %+v", a)
	}
	for name, data := range map[string][]byte{
		"BOM and CRLF":     edited("month", "\ufeffmonth", "\n", "\r\n"),
		"semicolons":       edited(",", ";"),
		"tabs":             edited(",", "\t"),
		"a hint":           edited("month", "sep=;\nmonth", ",", ";"),
		"a title":          edited("month", "Usage, \"December\"\n,,,\nMonth"),
		"dates":            edited("2026-12", "2026/12/01"),
		"American dates":   edited("2026-12", "12/1/26 12:00 AM"),
		"names of months":  edited("2026-12", "Dez-26"),
		"numbered days":    edited("2026-12", "46357"),
		"a total":          []byte(sample + "Total,,,,,,1206,1252994,7,310\n"),
		"a bare total":     []byte(sample + "\n,,,,,,1206,=SUM(H2:H4),7,310"),
		"groups":           edited("1253000", `"1,253,000"`, "1200", "1 200"),
		"German groups":    edited(",", ";", "1253000", "1.253.000,00"),
		"another column":   edited("refused", "refused,price", "310", "310,3.50"),
		"an id as a float": edited("40510175845988f1", "4.05102E+15"),
	} {
		if got, warning, err := readSheet("2026-12", data); err != nil || warning != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, %v, %v", name, err, warning, got)
		}
	}
}

func TestAnAmbiguousCSVIsRejectedWithItsLineNumber(t *testing.T) {
	for want, data := range map[string][]byte{
		`line 2: used is "1.25E+06"`:    edited("1253000", "1.25E+06"),
		`line 3: refusals is "0.000"`:   edited("-6,0,", "-6,0.000,"),
		`line 2: month is "2026-11"`:    edited("2026-12", "2026-11"),
		`line 2: tenant is "acme"`:      edited("79891e980747ffbd", "acme"),
		`line 2: it is cut short`:       edited(",7,310", ""),
		`line 3: budget and class`:      edited("api,gold,4", ",,4"),
		`line 6: tenant 79891e980747ff`: []byte(sample + sample),
		"no line has the columns":       edited("used,", ""),
	} {
		if _, _, err := readSheet("2026-12", data); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestEveryTruncationOfAClassIsDetected(t *testing.T) {
	for n := range len(sample) - 1 {
		if _, warning, err := readSheet("2026-12", []byte(sample[:n])); warning == nil && err == nil {
			t.Errorf("not noticed:\n%s", sample[:n])
		}
	}
}

func FuzzAnyParsedCSVRoundTrips(f *testing.F) {
	f.Add([]byte(sample))
	f.Add(edited(",", ";", "2026-12", "1.12.2026"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if b, _, err := readSheet("2026-12", data); err == nil {
			if again, err := b.pack().unpack(); err != nil || !reflect.DeepEqual(b, again) {
				t.Errorf("%v became %v, %v", b, again, err)
			}
		}
	})
}

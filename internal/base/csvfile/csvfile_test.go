package csvfile

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// column opens a table that has the given cells in its first column.
func column(t rapid.TB, separator string, cells ...string) (*Numbers, []Row) {
	text := "a" + separator + "b\n\"" + strings.Join(cells, "\"\n\"") + "\"\n"
	r, err := Open(strings.NewReader(text), func([]string, []Row) int { return 0 })
	if err != nil {
		t.Fatal(err)
	}
	rows, _ := r.Peek(len(cells))
	return r.Numbers(0), rows
}

func TestTheFileSettlesItsDecimalMarkOrIsRefused(t *testing.T) {
	for _, c := range []struct{ separator, cells, want string }{
		{";", "1.500|2,5", "[1500 2.5]"},
		{";", "1.500|2.5", "[1.5 2.5]"},
		{";", "1,500|0,125", "[1.5 0.125]"},
		{",", "1,500|1,234.5|1,23,456", "[1500 1234.5 123456]"},
		{";", "1\u00a0234,5|1,5E+03|−2|１２", "[1234.5 1500 -2 12]"},
		{";", "1'234.5|.5|5e-3|1.250e3", "[1234.5 0.5 0.005 1250]"},
		{",", "1.500|7", `[1.5 7]"1.500" on line 2`},
		{";", "1.500|7", `line 2, column 1: "1.500" may mean 1.5 or 1500`},
		{"\t", "1,500", `line 2, column 1: "1,500" may mean 1.5 or 1500`},
		{",", "1,500", `line 2, column 1: "1,500" may mean 1.5 or 1500`},
		{";", "2,5|2.5", `line 3, column 1: "2.5" does not fit the decimal comma of "2,5" on line 2`},
		{";", "1.2.3", "not a number"},
		{";", "12 34", "not a number"},
		{";", "1e30", "not a number"},
		{";", "50%", "not a number"},
	} {
		numbers, rows := column(t, c.separator, strings.Split(c.cells, "|")...)
		var values []float64
		var got string
		for _, row := range rows {
			n, err := numbers.Read(row, 0)
			if err != nil {
				got, _, _ = strings.Cut(err.Error(), "; fix")
				break
			}
			values = append(values, n.Float())
			got = fmt.Sprint(values) + numbers.Assumed
		}
		if got != c.want {
			t.Errorf("%q with %q: got %s, want %s", c.cells, c.separator, got, c.want)
		}
	}
}

func TestNumbersOfAnyCountryAreReadRightOrNotAtAll(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		country := rapid.SampledFrom([][2]string{{",", "."}, {".", ","}, {" ", ","}, {"'", "."}, {"", ","}, {"", "."}}).Draw(t, "country")
		plain := rapid.SliceOfN(rapid.StringMatching(`(0|[1-9]\d{0,2}(_\d{3})?)(\.\d{1,4})?`), 1, 4).Draw(t, "numbers")
		var cells []string
		for _, p := range plain {
			cells = append(cells, strings.NewReplacer("_", country[0], ".", country[1]).Replace(p))
		}
		numbers, rows := column(t, ";", cells...)
		for i, row := range rows {
			want, _ := strconv.ParseFloat(strings.ReplaceAll(plain[i], "_", ""), 64)
			got, err := numbers.Read(row, 0)
			if err == nil && got.Float() != want || err != nil && !strings.Contains(err.Error(), "may mean") {
				t.Fatalf("%s: got %v, %v; want %v", cells[i], got, err, want)
			}
		}
	})
}

func TestTimesArePutInOrderUnlessThatIsAGuess(t *testing.T) {
	for cells, want := range map[string]string{
		"10|9|9.0|-0.5": "[2 1 1 0]",
		"1793692800000000001|1793692800000000000":                                       "[1 0]",
		"2026-11-03T08:00:00Z|2026-11-03 13:30+05:30|03/Nov/2026:03:00:00 -0500":        "[0 0 0]",
		"Tue, 03 Nov 2026 08:00:00 GMT|2026-11-03 09:00:00+01|2026-11-03 8:00:00,5 UTC": "[0 0 1]",
		"2026-11-03 20:00:00|Nov 3, 2026 8:00 pm|2026/11/3 20:00|2026-11-03":            "[1 1 1 0]",
		"11/3/26 1:00 PM|11/3/26 12:00 AM|11/4/26":                                      "[1 0 2]",
		"30.11.2026|01.12.2026|02.11.2026":                                              "[1 2 0]",
		"8:00|10:00:30":                                                                 "[0 1]",
		"01/02/2026|02/01/2026":                                                         `which part of "01/02/2026" is the day`,
		"13/01/2026|01/14/2026":                                                         "in another order",
		"23:50|0:00":                                                                    "on the next day",
		"2026-11-03 08:00|2026-11-03 09:00Z":                                            "without a time zone",
		"2026-11-03 08:00 CST":                                                          "not a number or a date",
		"2026-02-30":                                                                    "not a number or a date",
	} {
		numbers, rows := column(t, ",", strings.Split(cells, "|")...)
		got := fmt.Sprint(ranksOf(NewTimes(numbers, 0), rows))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", cells, got, want)
		}
	}
}

func ranksOf(times *Times, rows []Row) ([]int, error) {
	for _, row := range rows {
		if _, err := times.Add(row); err != nil {
			return nil, err
		}
	}
	return times.Ranks()
}

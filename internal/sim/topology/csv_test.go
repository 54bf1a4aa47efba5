package topology

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
)

func TestATopologyIsTheSameHoweverItWasSaved(t *testing.T) {
	const good = ",weight,ams,East\nams,1500,0,160.5\nEast,,,0\n"
	forms := textfiletest.Tables(good)
	delete(forms, "totals") // gives a warning
	forms["typed"] = "from / to,Weight,ams,East\nAms,\"1,500\",-,160.5 ms\nEAST,1.0,,-\n"
	const half = 80_250 * time.Microsecond
	want := Topology{Name: "t", Places: []Place{{Name: "ams", Weight: 1500}, {Name: "East", Weight: 1}}, OneWay: [][]time.Duration{{0, half}, {half, 0}}}
	for name, text := range textfiletest.Each(forms) {
		if got, err := FromCSV("t", strings.NewReader(text)); err != nil || !cmp.Equal(want, got) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

func TestAnAmbiguousRoundTripIsReported(t *testing.T) {
	if _, err := FromCSV("t", strings.NewReader(";a;b\na;0;1.200\nb;;0\n")); err == nil || !strings.Contains(err.Error(), "may mean 1.2 or 1200") {
		t.Errorf("semicolons: got %v", err)
	}
	if got, err := FromCSV("t", strings.NewReader(",a,b\na,0,1.200\nb,,0\n")); err != nil || got.MaxRTT() != 1200*time.Microsecond || len(got.Warnings) != 1 {
		t.Errorf("commas: got %v, %v", got, err)
	}
}

func TestAColumnOfRemarksIsIgnoredWithAWarning(t *testing.T) {
	got, err := FromCSV("t", strings.NewReader(",a,My notes,b\na,0,rack 4,8\nb,,,0\n"))
	if err != nil || got.MaxRTT() != 8*time.Millisecond || !strings.Contains(strings.Join(got.Warnings, ""), `"My notes", is ignored`) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestARowOfTotalsIsIgnoredWithAWarning(t *testing.T) {
	got, err := FromCSV("t", strings.NewReader(",a,b\na,0,12\nb,12,0\nTotal,12,12\n"))
	if err != nil || len(got.Places) != 2 || len(got.Warnings) != 1 || !strings.Contains(got.Warnings[0], "line 4 is ignored as a row of totals") {
		t.Errorf("got %v, %v", got, err)
	}
}

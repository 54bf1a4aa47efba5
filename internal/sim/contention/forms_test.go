package contention

import (
	"reflect"
	"testing"

	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
)

func TestAScenarioIsTheSameHoweverItWasSaved(t *testing.T) {
	want, err := Find("S5")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range textfiletest.Each(textfiletest.YAMLs(string(Source("S5")))) {
		if got, err := Read("mine.yaml", []byte(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

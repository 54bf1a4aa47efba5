package wire

import (
	"testing"

	"github.com/subak-io/subak/internal/keylimit/count"
)

func TestTheLongestUnconservedPeriodIsValidForAReaderThatIgnoresTheBit(t *testing.T) {
	out := NewWriter()
	out.rule(&count.Rule{Unconserved: true, Limit: 1, Period: count.MaxPeriod})
	var got count.Rule
	in := NewReader()
	in.Load(out.Take())
	in.rule(&got)
	if !got.Unconserved || got.Period+1 > count.MaxPeriod {
		t.Errorf("got %+v", got)
	}
}

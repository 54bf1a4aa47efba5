package status

import (
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/envoy/quota"
)

func TestARepeatedIncidentReplacesItsAlarmAndOthersJoinIt(t *testing.T) {
	var now int64
	incidents := NewIncidents(func() int64 { return now })
	cut := func(class, proxy string) { incidents.Cut(quota.Cut{Budget: "api", Class: class, Holder: proxy}) }
	cut("paid", "earlier")
	cut("free", "other")
	now += int64(time.Second)
	cut("paid", "later")
	incidents.Shortage()
	got := incidents.Alarms(now)
	if len(got) != 2 || strings.Contains(got[0].Words, "earlier") || !strings.Contains(got[0].Words, "other") || !strings.Contains(got[0].Words, "later") {
		t.Errorf("got %+v", got)
	}
	if got := incidents.Alarms(now + int64(time.Hour)); got != nil {
		t.Errorf("an hour later: got %+v", got)
	}
}

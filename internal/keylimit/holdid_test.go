package keylimit

import (
	"encoding/base64"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func sampleHold() Hold {
	part := wire.Part{ID: 1<<63 + 1, Rule: count.Rule{Limit: 5, Period: time.Hour}, Cost: 3, Tag: 6, Ticket: count.Ticket{Tag: 8, Generation: 2}}
	return Hold{[]heldPart{{part, calendar.Month, []int{401, 403}, true}}}
}

func TestAChangedOrForeignHoldIDIsRejected(t *testing.T) {
	l := NewLimits(nil, Environment{Secret: Secret{1}})
	id := l.EncodeHold(sampleHold())
	if got, err := l.DecodeHold(id); err != nil || !reflect.DeepEqual(got, sampleHold()) {
		t.Fatalf("got %+v, %v", got, err)
	}
	bad := []string{NewLimits(nil, Environment{}).EncodeHold(sampleHold())}
	for i := range id {
		bad = append(bad, id[:i], id[:i]+string(id[i]^1)+id[i+1:])
	}
	for _, id := range bad {
		if _, err := l.DecodeHold(id); err == nil {
			t.Errorf("%s is accepted", id)
		}
	}
}

// The input is also signed, or it would never get past the HMAC.
func FuzzHoldID(f *testing.F) {
	l, c := NewLimits(nil, Environment{}), wire.NewWriter()
	new(sampleHold()).code(c)
	f.Add(c.Take())
	f.Fuzz(func(t *testing.T, body []byte) {
		if _, err := l.DecodeHold(string(body)); err == nil {
			t.Error("an unsigned ID is accepted")
		}
		h, err := l.DecodeHold(base64.RawURLEncoding.EncodeToString(slices.Concat(body, Secret{}.signHold(body))))
		if err != nil {
			return
		}
		if again, err := l.DecodeHold(l.EncodeHold(h)); err != nil || !reflect.DeepEqual(again, h) {
			t.Errorf("%+v became %+v, %v", h, again, err)
		}
	})
}

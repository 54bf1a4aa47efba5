package peers

import "testing"

func TestPublishLogIsBounded(t *testing.T) {
	var log publishLog
	for i := range uint64(3 * publishLogMax) {
		log.add(i+1, 0, 1)
	}
	if n := len(log.entries); n > publishLogMax {
		t.Errorf("%d entries", n)
	}
	if _, ok := log.at(3 * publishLogMax); !ok {
		t.Error("the newest is lost")
	}
}

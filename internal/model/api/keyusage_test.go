package api

import "testing"

func TestTheTotalOfAnIncompleteExportIsALowerBound(t *testing.T) {
	u := KeyUsage{Total: new(int64(100)), Unclaimed: new(int64(4)), Gaps: []string{"a crashed"}}
	if got, want := u.DescribeUnclaimed(), "4 of at least 100 requests belong to no listed key, or to the missing times"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

package config

import (
	"fmt"
	"testing"
)

func TestTheSummaryNamesALimitsClassesAndItsBucket(t *testing.T) {
	c := mustLoadKeyed(t, oneKeyLimit("per: {client: true}, limit: 100/s, classes: [{name: pages, reserve: 60%, match: {path: /a}}, {name: other, reserve: 40%}]")+keyedDoor)
	const want = "[the shortest period is a token bucket: one second's amount at once, then evenly " +
		"classes share the bucket, by priority and with their reserves: pages 60% (path /a), other 40%]"
	if got := fmt.Sprint(c.Summary().KeyLimits[0].Details); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

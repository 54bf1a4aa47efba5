package rig

import (
	"runtime"
	"testing"
	"time"
)

func TestMeasureAccountsForNoMoreCPUThanThereIs(t *testing.T) {
	m, err := MeasureMachine(t.Context(), 50*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	if cores := m.Cost.Seconds() * float64(m.Rate); cores <= 0 || cores > float64(runtime.NumCPU()+1) {
		t.Errorf("%+v makes %.2f cores of %d", m, cores, runtime.NumCPU())
	}
}

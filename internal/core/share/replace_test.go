package share

import (
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestOnlyTenantsWithAShareGetABase(t *testing.T) {
	doc := &epoch.Budget{
		Spec: allocator.Spec{Budget: 1000 * allocator.Unit, Weights: []int64{1, 3}, Classes: []allocator.ClassSpec{
			{Name: "a", Reservation: 600 * allocator.Unit}, {Name: "b", Reservation: 400 * allocator.Unit},
		}},
		Tenants: []epoch.Tenants{{Class: "a", Rate: allocator.Unit}, {Class: "b", SharePPM: 100_000}},
	}
	alloc, err := allocator.New(doc.Spec)
	if err != nil {
		t.Fatal(err)
	}
	if got := tenants(epoch.File{}, &epoch.Document{}, doc, alloc, 1); got[0].Base != 0 || got[1].Base != 300*allocator.Unit {
		t.Errorf("got %+v, want bases of 0 and 300/s", got)
	}
}

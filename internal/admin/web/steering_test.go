//go:build slow

package web

import (
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func testSteeringShowsBackendsAndFlows(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{}, func(st *api.Status) {
		st.Steering = []api.SteeredListener{{
			Name: "edge", Method: "price", Admissible: 1800, Reachable: 0.8, SpreadMillis: 2,
			Backends: []api.SteeredBackend{
				{Name: "paris", Up: true, Capacity: 1000, Load: 850, Utilization: 0.85, PriceMillis: 217, LatencyMillis: 12, Weight: 0.7},
				{Name: "tokyo", Up: true, Capacity: 1000, Load: 400, Utilization: 0.4, Reports: true, PriceMillis: 9, LatencyMillis: 222, Weight: 0.3},
				{Name: "<b>ohio", PriceMillis: -1, LatencyMillis: -1},
			},
			Nodes: []api.SteeringNode{{Name: "fra", Load: []float64{700, 300, 0}}, {Name: "ams", Load: []float64{150, 1, 0}}, {Name: "sin", Load: []float64{0, 99, 0}}},
		}}
	})
	b.open()
	b.wait(`document.querySelectorAll('#steering .flow-band').length === 4`)
	b.waitForText("#steering tbody", "850/s")
	b.waitForText("#steering tbody", "<b>ohio (down)")
	b.waitForText("#steering .note", "reserved for nodes that are not live")
	b.screenshot("web-steering")
	b.size(390, 844, true)
	b.wait(`document.documentElement.scrollWidth <= 390`)
	b.expectNoErrors()
}

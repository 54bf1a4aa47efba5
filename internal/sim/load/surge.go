package load

// NewClassStream returns the stream of one class at one node; the caller sets its Rates. The class
// is the first segment of the URL's path. The stream has so many clients that a refused client
// rarely sends again before its Retry-After has passed.
func NewClassStream(node, class, address string) Stream {
	return Stream{Name: node + "/" + class, URL: "http://" + address + "/" + class + "/item", Clients: 1 << 22}
}

// The baseline demand that [Surge] offers for each class, as a fraction of the limit.
const (
	CalmHigh = 0.35
	CalmLow  = 0.20
)

// Surge returns the offered rates of the highest and of the lowest class, by node. The baseline
// demand is split by weight. Surge adds a flood of the lowest class at the first node and a flash
// crowd of the highest class at the last node; flood and crowd are fractions of the limit.
func Surge(limit int64, weights []int64, flood, crowd float64) (high, low []float64) {
	var sum int64
	for _, w := range weights {
		sum += w
	}
	for _, w := range weights {
		part := float64(limit) * float64(w) / float64(sum)
		high, low = append(high, CalmHigh*part), append(low, CalmLow*part)
	}
	low[0] += flood * float64(limit)
	high[len(high)-1] += crowd * float64(limit)
	return high, low
}

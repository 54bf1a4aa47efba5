package load

// NewClassStream returns the stream of one class at one node, without rates. The class is the first
// segment of its path. It has so many clients that hardly any comes back within a Retry-After.
func NewClassStream(node, class, address string) Stream {
	return Stream{Name: node + "/" + class, URL: "http://" + address + "/" + class + "/item", Clients: 1 << 22}
}

// What [Surge] offers of each class all the time, as a fraction of the limit.
const (
	CalmHigh = 0.35
	CalmLow  = 0.20
)

// Surge returns the rates of the highest and of the lowest class, by node. Calm demand is split
// by weight. On top of it come a flood of the lowest class at the first node and a flash crowd of
// the highest at the last, both as fractions of the limit.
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

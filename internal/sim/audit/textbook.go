package audit

const (
	textbookTenants = 5
	serverRate      = 100
	quota           = 20
	attackerRate    = 400
	honestRate      = 40
	manyKeys        = 10
	second          = 1000 // time is in milliseconds
)

// TextbookResult is the gain of one abuse strategy against one well-known limiter or allocation
// rule.
type TextbookResult struct {
	Scheme   string  `json:"scheme"`
	Strategy string  `json:"strategy"`
	Measure  string  `json:"measure"`
	Without  float64 `json:"without"`
	With     float64 `json:"with"`
	Gain     float64 `json:"gain"`
}

// RunTextbook runs abuse strategies against well-known rate limiters and allocation rules. Their
// gains are known from theory, and give a scale for the gains of an audit.
//
// Five tenants share a server of 100 requests per second, and each key's quota is 20 per second.
// The attacker sends 400 per second and each other tenant 40. In the priority experiments all
// tenants send 40.
func RunTextbook(seed uint64) (all []TextbookResult) {
	add := func(scheme, strategy, measure string, without, with float64) {
		all = append(all, TextbookResult{scheme, strategy, measure, without, with, with / without})
	}
	const requests = "requests/s"
	for _, s := range []struct {
		name, abuse string
		new         func(rate int) limiter
	}{
		{"fixed window", "window-edges", fixedWindow},
		{"sliding counter", "window-edges", slidingCounter},
		{"sliding log", "window-edges", slidingLog},
		{"token bucket", "saved-burst", tokenBucket},
	} {
		add(s.name, "many-keys", requests, sustained(s.new, 1), sustained(s.new, manyKeys))
		add(s.name, s.abuse, "best second", quota, bestSecond(s.new))
	}
	add("concave quota", "many-keys", requests, concave(1), concave(manyKeys))
	add("concurrency cap", "many-keys", requests, concurrent(1), concurrent(manyKeys))
	add("fair queueing by key", "many-keys", requests, fairQueues(seed, 1, byKey), fairQueues(seed, manyKeys, byKey))
	add("fair queueing by tenant", "many-keys", requests, fairQueues(seed, 1, byTenant), fairQueues(seed, manyKeys, byTenant))
	add("shuffle sharding", "many-keys", requests, fairQueues(seed, 1, shuffled), fairQueues(seed, manyKeys, shuffled))

	honest, welfare := priorities(seed, 0, declared)
	liar, _ := priorities(seed, 1, declared)
	_, ruined := priorities(seed, textbookTenants, declared)
	ignored, _ := priorities(seed, 1, classified)
	add("self-declared priority", "false-priority", requests, honest, liar)
	add("self-declared priority", "all-lie", "value to all", welfare, ruined)
	add("operator's priority", "false-priority", requests, honest, ignored)

	add("DRF, divisible", "padded-cost", "tasks", divisible(1, taskCPU, taskMemory), bestDivisibleLie())
	add("DRF, divisible", "many-keys", "tasks", divisible(1, taskCPU, taskMemory), divisible(manyKeys, taskCPU, taskMemory))
	add("DRF, whole tasks", "padded-cost", "tasks", wholeTasks(1), wholeTasks(2))
	add("posted price", "many-keys", "utility", postedPrice(1, 0), postedPrice(manyKeys, 0))
	add("posted price, free tier", "many-keys", "utility", postedPrice(1, 5), postedPrice(manyKeys, 5))
	add("VCG auction", "many-keys", "utility", auction(trueBid), auction(falseNames...))

	polite, hasty := retries(seed, 1)
	add("shared window, 1 rival", "impatient-repeats", requests, polite, hasty)
	polite, hasty = retries(seed, 9)
	add("shared window, 9 rivals", "impatient-repeats", requests, polite, hasty)
	return all
}

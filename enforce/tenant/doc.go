// Package tenant limits the tenants of one class at one node, and divides the class fairly among
// them. A tenant is an API key, a customer or a client address. Package admit calls [Table.Find]
// once per request; the resulting [Tenant] gives access to:
//
// Its API may change at any time.
//
//   - the per-tenant bucket ("bound" in identifiers), which keeps any one tenant from using up the
//     class;
//   - in a [Fair] class, the tenant's position in the fair order;
//   - in a fair class, its account: a name, usage counters, a weight, and possibly a named limit.
//
// A request over one of its tenant's limits takes no tokens from other tenants and does not count
// as demand. Requests that the class refuses count as demand up to the per-tenant limit.
//
// # Fair scheduling
//
// A fair class approximates weighted fair queueing without a queue. A fair queue would serve the
// tenant with the least service first. Here the class's token bucket produces that order: the more
// service a tenant has received, the more tokens its requests must leave in the bucket.
//
//   - A tenant's tag is its total admitted cost divided by its weight. One request advances the tag
//     by a step.
//   - The front is the tag of the most-served tenants, and is the class's virtual time. Their
//     admissions advance it. The stride is the largest recent step at the front.
//   - A tenant's lag is the distance of its tag behind the front; a negative lag is a lead. The lag
//     is capped at the window, and a new or idle tenant starts there. It is also capped at the
//     front's progress since the class last had capacity to spare (the busy period).
//   - The reserve is the tokens that a request must leave in the bucket. At the front it is
//     slightly more than the other tenants have needed in one round. It falls to almost zero at a
//     lag of four strides ("far behind"), and rises with a lead.
//   - A round lasts one burst. All estimates are updated after each round, including the trim, a
//     feedback correction to the reserve.
//   - A flow is a key, a client address and a priority within a tenant. Flows are ordered by the
//     same method.
//
// # Invariants
//
//   - Fairness can only refuse requests. The buckets of class and budget enforce the limit, so an
//     error here cannot exceed it.
//   - The reserve stays below a full bucket, so tenants at the front get all tokens that the other
//     tenants leave.
//   - No lag exceeds the window, so an idle or evicted tenant gains at most one window of extra
//     service.
//   - Every admission is charged to the tenant's tag, so a tenant gains nothing by using more keys,
//     more addresses or a higher priority.
//
// # Example
//
// A class has 100 requests/s and a bucket of 100. Tenant G sends 1,000/s and tenant S sends 10/s,
// with equal weights. G is at the front. The other tenants need 10 tokens per round, so G's reserve
// is about 14: those 10 plus the minimum of 4. G is admitted only while the bucket holds about 15
// tokens, and gets 90/s. The front therefore advances by 90 steps per second and S's tag by only
// 10, so S's lag stays at the window, about 125 steps. Its reserve is 0, and its requests are paid
// from the 14 tokens that G leaves.
//
// If S now floods too, it goes first until it has used up its lag. Then both tenants are near the
// front, the one further behind has the smaller reserve, and each gets 50/s.
//
// # Files
//
//   - tenant.go, table.go: tenant lookup, and the tenant's own buckets. Start here.
//   - reserve.go: the reserve. trim.go measures the other tenants' needs; run.go and shared.go
//     adjust the reserve for deep and shared buckets.
//   - tag.go, front.go: tags, the front, and the per-round estimates.
//   - busy.go: the busy period, at whose start all tenants are equal.
//   - backlog.go: the count of a tenant's waiting requests.
//   - nest.go: keys, addresses and priorities within a tenant. inside.go applies that order when
//     the tenant's own bucket is the bottleneck.
//   - count.go: the effect of a decision on the tenant's position and account.
//   - retry.go: the fee on early retries, the retry budget, and staggered Retry-After.
//   - account.go, rule.go: counters, weights and limits by name.
//   - tuning.go: the constants, with their reasons.
//   - fastpath.go: for speed only.
//
// docs/internals/fairness.md lists the test that protects each rule. A Table is safe for concurrent
// use, and a decision takes no lock. A Tenant belongs to one request.
package tenant

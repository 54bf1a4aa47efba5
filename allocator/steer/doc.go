// Package steer splits the traffic of many sources over several backends so as to minimize the mean
// delay of all requests, when routes and backends get slower with load.
//
// Its API may change at any time.
//
// A backend's price is the delay that one more request adds to all requests there, its own
// included. At the optimum, every route that a source uses has the same marginal cost (the route's
// plus the backend's price), and no unused route is cheaper. This is the Wardrop condition of
// "Joint Network-and-Server Congestion in Multi-Source Traffic Allocation: A Convex Formulation and
// Price-Based Decentralization".
//
// Each node calls [Node.Step] (node.go) at every tick, with its own slightly outdated [View] of the
// cluster. market.go and price.go are the two methods that find its split, and allotment.go limits
// its rate to each backend. [Problem.Optimum] is the reference solution with complete information,
// and [Problem.Iterate] is the paper's iteration.
//
// The package has no clock, randomness or I/O. Rates are per second and delays in seconds. Unlike
// package allocator it uses floating point, because nodes need not agree exactly: no result raises
// a budget.
package steer

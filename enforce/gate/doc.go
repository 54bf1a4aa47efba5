// Package gate is the HTTP frontend: a rate-limiting reverse proxy, and the forward-auth endpoint
// for nginx, Caddy, HAProxy and Traefik. It matches a request against the rules, charges its
// limits, and then forwards or refuses it.
//
// Its API may change at any time.
//
// # The path of a request
//
// Read these files under enforce/ in this order. The functions that they call elsewhere can be
// understood from their names.
//
//  1. httpserver/server.go accepts the connection. The handler is called by
//     httpserver/fastpath.go for a simple request, and otherwise by net/http.
//  2. gate/serve.go is that handler. It matches and admits, and then forwards or refuses.
//  3. gate/rules.go finds the charges. internal/match/match.go parses and matches the request.
//  4. gate/admit.go charges the key limits (package internal/keycheck), and then the budgets,
//     through payOrFetch in gate/wait.go and pay in gate/backends.go.
//  5. charging/bill.go creates an admission ticket for each charge, and submits them to
//     DecideAll in enforce/all.go.
//  6. enforce/ticket.go decides one ticket: it resolves the class, takes tokens and counts.
//  7. tenant/tenant.go finds the tenant, if there is one, and charges its own limits.
//  8. bucket/take.go takes the tokens from the class and the budget.
//  9. gate/respond.go sends a refusal for the limit from step 11. That ends a refused request.
//  10. proxy/forward.go and outbound.go build the request for the backend. send in
//     gate/backends.go then calls proxy/send.go, which tries one backend after another.
//  11. enforce/binding.go finds the most restrictive limit, for the quota headers.
//  12. proxy/relay.go relays the response to the client.
//
// Other steps apply only if they are configured:
//
//   - Before steps 3 and 4: limits on requests in flight (proxy/concurrency.go, which also
//     refuses CONNECT and loops, and slots.go).
//   - Before step 3, and in steps 9 and 12: clearances and the pages for browsers (gate/clearance.go).
//   - In steps 4 to 8: the deadline of a check from another proxy (gate/deadline.go), which may belong
//     to another node (gate/remote.go), or have given up already (gate/stale.go).
//   - After step 4: a refused request may wait (gate/wait.go). internal/waiting/waiting.go then
//     repeats steps 4 to 8, through gate/queued.go.
//   - From step 5 to step 12: costs measured from the response (charging/measure.go).
//   - In step 6: several tickets, of which all or none are charged (enforce/all.go).
//   - After step 7: in a fair class, the capacity that a tenant must leave for other tenants
//     (tenant/reserve.go).
//   - In step 8: a bucket that holds a period (enforce/period.go).
//   - After step 8: a wait for tokens from peers (charging/fetch.go).
//   - After step 9: a connection with too many refusals is paused (gate/pause.go).
//   - In step 10: failover between backends with budgets (proxy/failover.go).
//   - In step 12: pacing of the response by an egress budget (charging/egress.go).
//
// Calls to language models take further steps, in gate/models.go and package internal/modelcall. A
// plain listener has no [modelcall.Listener], so skip whatever depends on call.model.
//
// gate/explain.go repeats steps 2 to 4 without charging, for "subak config check --request".
//
// # Adding a header
//
//   - A fixed header on the gate's own responses needs no code: set [Config].AddHeaders
//     (add_headers in the file).
//   - On refusals, or for quotas: package [answer], called from respond.go. Envoy's headers are in
//     enforce/envoy/respond.go, and the proxy configurations in docs/guides copy them by name.
//   - On requests to backends: outbound.header in proxy/outbound.go.
//   - On relayed responses: addRelayedHeaders in respond.go, and quotafields.go for a backend's
//     own quota headers.
//   - To classify by a header, set [Match].Headers or [TenantSource].Header. The forwarding
//     headers are read in internal/match/match.go.
//
// # Guarantees
//
// Forwarding headers are accepted only from trusted hops. A request that matches no rule is
// counted, and handled according to OnUnknown. A request is charged once. It never goes to a
// second backend if the first may have processed it, unless it is a call to a language model or
// its backends have their own budgets. Metrics are labelled only by configured names, so clients
// cannot create series.
//
// A Gate is safe for concurrent use, and New starts no goroutine. A Server's goroutines end with
// Serve, except those of connections, which end with Shutdown or Close. The DNS lookup of a
// backend's name ends when the last gate with that backend is closed.
package gate

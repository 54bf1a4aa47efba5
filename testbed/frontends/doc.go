// Package frontends checks that Subak is the same limiter at every frontend. Each promise is written
// once, and runs through each frontend at each distance.
//
// Its API may change at any time.
//
// A cluster is five machines, which are network namespaces. Each has a real node, its own frontend,
// clients and a listener of the one origin. The files are those that subak init and subak snippet write.
// A request counts as served if the origin got it, and every run checks the bound there.
//
// The tests need the build tag frontends. Their names are TestPromises/DISTANCE/FRONTEND/PROMISE, and
// an empty part of RUN matches every name:
//
//	make suite NAME=frontends                                    # everything but the promises
//	make suite NAME=promises RUN=Promises/near/nginx-1/pages     # one cell
//	make suite NAME=promises RUN='Promises//haproxy/(batch|flood)'
//	make suite NAME=frontends RUN=RealSite                       # a site with a cache, files and access rules
//	make suite NAME=frontends RUN=Cache                          # the guide to caches: floods, and sites as they were before
//	make suite NAME=frontends RUN='Recipe|WordPress'             # the other guides' words, on sites with rules of their own
//	make suite NAME=frontends RUN=Failover                       # a proxy whose node is killed, stopped and hung, and a key rotation
//	make suite NAME=frontends RUN=Released                       # the proxies' files of the last release
//	make suite NAME=frontends RUN=Deadline                       # strict keys on four continents
//	make suite NAME=frontends RUN=Amounts                        # key limits on three continents: cuts, restarts and deploys
//	make suite NAME=frontends RUN=LowLimit                       # floods at 5/s to 100/s, on one node and on five
//	make suite NAME=frontends RUN=Init                           # what subak init prints, on one machine
//	make suite NAME=frontends RUN=Stranger/limit/caddy           # other addresses, users and teams try init's files, as JOB/FRONTEND; needs root
//	make suite NAME=frontends RUN=Wishes/prefix/caddy            # a new user's wishes, as WISH/FRONTEND
//
// The distances are near and far. The functions frontends, promises and wishes list the other names.
// FLAGS passes these flags:
//
//	-update             write the cells that ran into docs/reference/promises.md
//	-nodes FILE         run the nodes from another executable, except those that httplimit embeds;
//	                    on one machine, it also runs init and the other commands
//	-snippets FILE      let another executable write the proxies' files
//	-artifacts          keep all logs, under -outputdir
package frontends

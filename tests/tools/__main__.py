"""make tool ARGS='TOOL [--help]'

fuzz               feed mutated input to every parser, or to a live port
mutants            inject small bugs into the product, and show those that no test notices
audit              turn off each rule that Redis Sentinel lacks, and count the days on which it saves or costs
pairs              simulate each pair of faults once, with both happening all the time
hashes             the hashes of 1,050 seeds, which a refactoring must not change
on_call            a simulated operator follows the next step of any sentinel
fresh              `make test` with the newest versions of all packages
bench.together     CPU at rest, all programs at the same time
bench.work         instructions for a steady minute, an INFO, a request and a failover
bench.growth       how the cost of an operation grows with masters and replicas
bench.clients      what client libraries notice of a failover
bench.reading      what a reader notices when its replica is lost
bench.majority     whether role checks flap with many masters, and how soon they close and reopen
bench.switchovers  planned switchovers under 1,000 writes a second
bench.serving      as root: server restarts with and without `serve`
bench.durable      as root: the cost of durable mode, next to the default mode
bench.simulator    the speed of the simulator
"""

print(__doc__, end="")

module paxoskv/bench/delay

go 1.22

package interop

import "context"

// scenario is one story; what it returns is its line of result.
type scenario struct {
	name     string
	versions string // of RocketMQ; -short plays only the first
	play     func(ctx context.Context, s *stage, version string) string
	title    string
}

func scenarios() []scenario {
	return []scenario{
		{"follow", "5.3.3 4.9.7", followed, "a Tandem slave joins a RocketMQ master under load, beside a RocketMQ slave, and is killed twice"},
		{"mirror", "5.5.0 5.4.0 5.3.3", mirror, "a Tandem pair follows a RocketMQ master: the log, and all four tables while it lives"},
		{"guarded", "5.3.3", guarded, "a Tandem pair follows a RocketMQ master that demands TLS and a user"},
		{"lead", "4.9.7", lead, "Tandem leads on a RocketMQ master's folder; its RocketMQ slave then becomes a master"},
		{"adopt", "5.5.0 5.4.0 5.3.3 4.9.7", adopt, "a RocketMQ slave finds a Tandem pair by a name server, has log and tables, then leads"},
		{"gone", "4.9.7", gone, "what a put on a Tandem sync master returns while its only slave, a RocketMQ broker, stops and goes"},
		{"routes", "5.5.0", routes, "a name server knows a Tandem pair and a broker of the same topic: clients keep to the broker"},
		{"joined", "5.5.0 4.9.7", joined, "Tandem joins a cluster as one more broker group, and a classic client uses both"},
		{"inplace", "5.5.0", inPlace, "a classic group's offsets, retries and dead letters move to Tandem in place, and back"},
		{"controlled", "5.3.3", controlled, "brokers in controller mode, as master and as slave of Tandem, are refused and never count as a copy"},
		{"shapes", "5.3.3", shapes, "Tandem has brokers' folders of other shapes for a while, then a broker shows all that is in them"},
		{"waiting", "5.5.0 5.3.3 4.9.7", takeOver, "a broker and Tandem are killed in turn, and each delivers what waited"},
		{"stopped", "5.3.3 5.5.0 4.9.7", giveBack, "the same after a stop of Tandem, without a repeat"},
		{"behind", "5.1.4 5.3.3 5.5.0", behind, "a Tandem slave is stopped under load, and a broker shows all messages of its log"},
		{"tables", "5.3.3 4.9.7", startedOn, "a broker starts on tables that Tandem wrote, and Tandem on what it left"},
		{"imported", "5.3.3 4.9.7", imported, "Tandem imports the folders of three brokers in DLedger mode, and their consumer goes on"},
		{"dledger", dledgerVersion, turns, "DLedger and Tandem write the folders of a ledger in turn, and each reads what the other wrote"},
	}
}

// optional are the scenarios that -short leaves out.
var optional = []string{"joined", "inplace", "imported", "controlled", "stopped", "shapes"}

package dledger

import "github.com/tandemlog/tandem/pkg/errdefs"

const (
	remedyUseOther = "leave this folder out, and name those of the other members; " +
		"where a crash has torn the end of the log, a start and a stop of the RocketMQ group mend it"
	remedyLinkData = "name the storePathRootDir of a broker in DLedger mode; where storePathDLedgerCommitLog is set, " +
		"link all its files into dledger-ID/data/; leave out a member that is empty"
)

// Errors of this package. Those of the file system come through wrapped.
var (
	// ErrNoLog says that a folder has no log of a broker in DLedger mode.
	ErrNoLog = errdefs.New(errdefs.InvalidArgument, "NO_DLEDGER_LOG", "the folder has no log of a broker in DLedger mode").
			WithRemedy(remedyLinkData)
	// ErrDamaged says that a log lacks something that was committed.
	ErrDamaged = errdefs.New(errdefs.DataLoss, "DLEDGER_LOG_DAMAGED", "the log is damaged").WithRemedy(remedyUseOther)
	// ErrUnrelated says that two folders have different committed entries at one place.
	ErrUnrelated = errdefs.New(errdefs.InvalidArgument, "OTHER_DLEDGER_GROUP", "two folders differ in what both have committed").
			WithRemedy("name only the members of one brokerName; if these are, one is damaged: leave each out in turn")
	// ErrTables says that a folder lacks its topics, or that a table cannot be read.
	ErrTables = errdefs.New(errdefs.DataLoss, "DLEDGER_TABLES_DAMAGED", "config/ has no sound tables").
			WithRemedy("copy the folder again, or leave it out")
	// ErrTarget says that the new folder cannot take the import.
	ErrTarget = errdefs.New(errdefs.FailedPrecondition, "TARGET_NOT_EMPTY", "the new folder is not empty").
			WithRemedy("name an empty or new folder, outside the old ones")
)

package shape

import "github.com/tandemlog/tandem/pkg/errdefs"

func refusal(reason, msg string) *errdefs.Error {
	return errdefs.New(errdefs.FailedPrecondition, reason, msg)
}

// Refusals. Each names the folder or the file that shows it.
var (
	// ErrOtherLevel: the folder is a part of a store, or has one in it.
	ErrOtherLevel = errdefs.New(errdefs.InvalidArgument, "WRONG_FOLDER", "this is not the folder of a store")
	// ErrNoFolder: a start would fail there, or begin anew, while the disk is not mounted.
	ErrNoFolder = refusal("NO_FOLDER", "a part of the store is no folder")
	// ErrLogElsewhere: there are queues or a checkpoint of a log that is not here.
	ErrLogElsewhere = refusal("LOG_ELSEWHERE", "the log that the queues point into is not in commitlog/: the broker kept it in another folder (storePathCommitLog), or its disk is not mounted")
	errOtherLog     = ErrLogElsewhere.WithMsg("the log in commitlog/ is not the one that the queues point into: the broker kept that in another folder (storePathCommitLog)").
			WithRemedy("put the files of the right log into commitlog/, or link its folder there; where this log is the right one, move consumequeue/ away: the queues are built anew")
	// ErrLogIncomplete: files of the log are missing. Its first ones may be: they were removed by age.
	ErrLogIncomplete = refusal("LOG_INCOMPLETE", "commitlog/ has only a part of the log: a copy that is not complete, or a broker that spread it over several folders (storePathCommitLog with more than one path)").
				WithRemedy("bring all its files into commitlog/; where the others are lost, " +
			"`storage adopt` or `broker adopt` makes this node open what is left")
	// ErrNewerFormat: records that no known version of RocketMQ writes.
	ErrNewerFormat = refusal("NEWER_FORMAT", "the log has records of a format that this version of Tandem does not know").
			WithRemedy("use a newer version of Tandem, or leave the folder to the broker that wrote it")
	// ErrDLedgerMode: the broker keeps its log in its DLedger node.
	ErrDLedgerMode = refusal("DLEDGER_MODE", "the broker keeps its log in DLedger (enableDLegerCommitLog), which a storage cannot go on with").
			WithRemedy("make a new folder from it with `import-dledger OLD NEW`; where the broker is no longer in that mode, move the DLedger folder away")
	// ErrImportUnfinished: the folder has an ImportingFile.
	ErrImportUnfinished = refusal("IMPORT_UNFINISHED", "an import into the folder runs, or was interrupted").
				WithRemedy("wait for `import-dledger`, or run it again")
	// ErrRestoreUnfinished: the folder has a RestoringFile.
	ErrRestoreUnfinished = refusal("RESTORE_UNFINISHED", "a restore into the folder runs, or was interrupted").
				WithRemedy("wait for `tandemctl restore`, or run it again")
	// ErrQueuesInRocksDB: storeType=defaultRocksDB.
	ErrQueuesInRocksDB = refusal("QUEUES_IN_ROCKSDB", "the broker keeps its queues in RocksDB (storeType=defaultRocksDB)").
				WithRemedy("have the broker write files: export its tables with `mqadmin rocksDBConfigToJson`, stop it, move consumequeue/ away, set storeType=default and start it once; " +
			"or, where RocketMQ will not have the folder back, `storage adopt` or `broker adopt`")
	// ErrTablesInRocksDB: the JSON files are missing or of an earlier time.
	ErrTablesInRocksDB = refusal("TABLES_IN_ROCKSDB", "the broker keeps topics, groups and offsets in RocksDB; JSON files beside it are of an earlier time").
				WithRemedy("export each table into its file in config/ with `mqadmin rocksDBConfigToJson -p STORE/config -t topics -e STORE/config/topics.json` " +
			"(subscriptionGroups: subscriptionGroup.json, consumerOffsets: consumerOffset.json), and move the database away")
	// ErrBrokerLog: the entries of a DLedger log are messages of a broker.
	ErrBrokerLog = refusal("LOG_OF_A_BROKER", "the entries are messages of a RocketMQ broker in DLedger mode, which could not read what a ledger appends").
			WithRemedy("leave the folder to the broker, and give this node an empty one")
	// ErrSnapshot: the log begins with a snapshot.
	ErrSnapshot = refusal("DLEDGER_SNAPSHOT", "the log begins behind a snapshot of DLedger 0.4, which Tandem cannot read").
			WithRemedy("leave the folder to DLedger, or give this node an empty one: it copies the log from a member that has all of it")
	// ErrDataElsewhere: an index without entries.
	ErrDataElsewhere = refusal("DATA_ELSEWHERE", "the index has entries, and data/ has none: DLedger kept them in another folder (dataStorePath), or its disk is not mounted").
				WithRemedy("link it in: `ln -s /the/other/folder data`, or move its files into data/; where they are lost, start this node in an empty folder")
)

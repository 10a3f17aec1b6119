# One storage that keeps messages for three days, as a RocketMQ broker does by default: services/storage/docs/RETENTION.md.
storePathRootDir: ./data
fileReservedTime: 72h
deleteWhen: "04"
diskMaxUsedSpaceRatio: 75
# Above this the oldest files are removed before they expire. Leave it out to have puts refused on a full disk instead.
diskSpaceCleanForciblyRatio: 85

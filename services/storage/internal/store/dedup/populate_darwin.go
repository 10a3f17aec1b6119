package dedup

const mapPopulate = 0

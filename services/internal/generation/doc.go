// Package generation divides the numbers of epochs into generations. A broker group begins a new generation whenever
// its master moves between its nodes and its standby. Whatever is ordered by epochs, such as logs, tables and accounts,
// then prefers the new site, however many elections the old site holds by itself.
//
// What this package does not do: it does not know to which site a generation belongs. The storage saves that.
package generation

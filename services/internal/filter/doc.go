// Package filter evaluates RocketMQ's SQL92 message selectors over the properties of a message.
//
//	or         = and { OR and }
//	and        = equality { AND equality }
//	equality   = comparison { ( = | <> ) comparison | IS [NOT] NULL }
//	comparison = unary { ( < | <= | > | >= ) unary | [NOT] BETWEEN unary AND unary | [NOT] IN ( string {, string} )
//	                   | [NOT] ( CONTAINS | STARTSWITH | ENDSWITH ) string }
//	unary      = ( + | - | NOT ) unary | 'string' | number | TRUE | FALSE | NULL | property | ( or )
//
// Keywords have any case, properties their own; TAGS is the tag. Comments are -- and /* */.
//
// A selector selects the messages that it selects in RocketMQ, oddities included:
//
//   - A missing property is NULL, logic has three values, and only TRUE selects.
//   - A property is read as the type of the constant that it is compared with: a 32-bit integer, a 64-bit one where the
//     constant needs that, a float or a boolean. If it cannot be, the message is not selected, whatever the rest says:
//     price > 10 does not select 10.5, price > 10.0 does.
//   - NOT binds more tightly than a comparison: write NOT (a = 1).
//   - CONTAINS, STARTSWITH and ENDSWITH are FALSE for a missing property or an empty string, also with NOT.
//   - Text after a complete selector is ignored if it begins with a token. There is no LIKE and no arithmetic, so
//     a LIKE 'x%' and a + 1 > 2 both mean a, which selects nothing.
//
// There is one difference: the constant 0.0, which RocketMQ refuses, is accepted.
//
// What this package does not do: it evaluates no tag expression (a || b), and only says whether a storage can.
package filter

import java.util.*;
import org.apache.rocketmq.filter.expression.*;
import org.apache.rocketmq.filter.parser.SelectorParser;

/**
 * Prints random selectors with RocketMQ's verdict on each of the messages in the first line: T, F, N for NULL, X for an
 * exception; "refused" if it does not parse. rocketmq.txt is from 5.5.0:
 * java -cp rocketmq-filter.jar:guava.jar:failureaccess.jar Judge.java 800
 */
public class Judge {
    static final Random R = new Random(1);
    static final String[] VALUES = {"missing", "1", "5", "-3", "+5", "05", " 5", "5.0", "2.5d", "1e2", "-0.0", "NaN", "inf",
        "3000000000", "TRUE", "false", "abc", "it's", ""};

    static String any(String... s) { return s[R.nextInt(s.length)]; }
    static String text() { return any("'abc'", "'a'", "'c'", "'5'", "''", "'it''s'"); }
    static String number() { return any("0", "1", "5", "5L", "-3", "+2", "2.5", ".5e1", "1E2", "3000000000", "b"); }
    static String operand(int d, String usual) {
        if (R.nextInt(8) > 0) return usual;
        return any("", "", "", "- ", "NOT ") + any(number(), text(), "a", "TRUE", "null", d > 0 ? "(" + condition(d - 1) + ")" : "b");
    }

    static String condition(int d) {
        String left = operand(d, any("a", "a", "b")), not = any(" ", " not ");
        return switch (R.nextInt(d > 0 ? 12 : 7)) {
            case 0, 1 -> left + any("=", " <> ") + operand(d, any(number(), text(), any("true", "FALSE")));
            case 2 -> left + any("<", " <= ", " > ", " /* c */ >=") + operand(d, number());
            case 3 -> left + not + "BETWEEN " + operand(d, number()) + " and " + operand(d, number());
            case 4 -> left + not + "IN (" + text() + any("", ", " + text()) + ")";
            case 5 -> left + not + any("CONTAINS ", "startsWith ", "ENDSWITH ") + text();
            case 6 -> left + any("", " IS NULL", " is not null", " > 1 = TRUE");
            case 7 -> any("", "NOT ") + "(" + condition(d - 1) + ")";
            default -> condition(d - 1) + any(" AND ", " or ") + condition(d - 1);
        };
    }

    /** Returns text that may follow a complete selector. */
    static String tail() {
        return any("", " ") + any("LIKE 'a%'", "NOT LIKE 'a'", "b = 2", ")", "(", ",", "+ 1 > 2", "- 1", "* 2", "/ 2",
            ";", "!= 1", "&& b = 1", "-- note", "/* open", "/**/", "/*/", "'open", "'x' ;", "''", "'", "\"x\"", ".",
            ".b", ".5", "07", "e", "E+", "e-1", "L", "$", "#", "AND", "IS", "NULL");
    }

    public static void main(String[] args) {
        List<String> pairs = new ArrayList<>(List.of("missing,missing", "5,missing", "abc,abc"));
        for (int i = 0; i < VALUES.length; i++) pairs.add(VALUES[i] + "," + VALUES[(i * 7 + 2) % VALUES.length]);
        System.out.println(String.join(";", pairs));
        for (int n = Integer.parseInt(args[0]); n > 0; n--) {
            String selector = condition(2) + (n <= 200 ? tail() : ""), verdicts = "";
            try {
                Expression e = SelectorParser.parse(selector);
                for (String pair : pairs) verdicts += verdict(e, pair.split(",", -1));
            } catch (MQFilterException e) {
                verdicts = "refused";
            }
            System.out.println(verdicts + " " + selector);
        }
    }

    static String verdict(Expression e, String[] ab) {
        try {
            Object v = e.evaluate(new EmptyEvaluationContext() {
                public Object get(String name) {
                    String s = name.matches("[ab]") ? ab[name.charAt(0) - 'a'] : "missing";
                    return s.equals("missing") ? null : s;
                }
            });
            return v == null ? "N" : (Boolean) v ? "T" : "F";
        } catch (Exception x) {
            return "X";
        }
    }
}

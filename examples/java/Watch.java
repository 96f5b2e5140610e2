// Watch NODE...: keeps a copy of the keys under flags/, and prints it after each change.
//
// JDBC returns no row of a SELECT before the last, so the stream is read through COPY.
import java.nio.charset.StandardCharsets;
import java.sql.*;
import java.util.*;
import java.util.regex.*;
import org.postgresql.PGConnection;

public class Watch {
    // COPY takes no parameters.
    static final String WATCH = "COPY (SELECT kind, consistent, key, value, seen FROM paxos_watch_stream(%s, ARRAY['flags/'], '5 s')) TO STDOUT";
    static final Pattern ESCAPE = Pattern.compile("\\\\(.)");
    static final String NULL = "\\N";
    static final Map<String, String> flags = new TreeMap<>();
    static Long after = null;

    // Decodes a field of COPY's text format.
    static String text(String field) {
        return ESCAPE.matcher(field).replaceAll(escape -> {
            int i = "bfnrtv".indexOf(escape.group(1));
            return Matcher.quoteReplacement(i < 0 ? escape.group(1) : "\b\f\n\r\t\013".substring(i, i + 1));
        });
    }

    static void watch(Connection node) throws SQLException {
        node.setNetworkTimeout(Runnable::run, 10_000); // A live server sends a row at least every 5 s.
        var stream = node.unwrap(PGConnection.class).getCopyAPI().copyOut(String.format(WATCH, after));
        for (byte[] line; (line = stream.readFromCopy()) != null; ) {
            String[] row = new String(line, StandardCharsets.UTF_8).strip().split("\t");
            switch (row[0]) {
                case "clear" -> flags.clear();
                case "put" -> flags.put(text(row[2]), text(row[3]));
                case "delete" -> flags.remove(text(row[2]));
            }
            after = row[4].equals(NULL) ? null : Long.valueOf(row[4]);
            if (row[1].equals("t") && !row[0].equals("idle")) System.out.println(flags);
        }
    }

    public static void main(String[] urls) throws InterruptedException {
        DriverManager.setLoginTimeout(3);
        for (int i = 0; ; i = (i + 1) % urls.length) {
            try (var node = DriverManager.getConnection(urls[i], System.getenv("PGUSER"), System.getenv("PGPASSWORD"))) {
                watch(node);
            } catch (SQLException error) {
                System.err.println(error.getMessage());
                if ("22023".equals(error.getSQLState())) after = null;
            }
            Thread.sleep(100);
        }
    }
}

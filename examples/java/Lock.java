// Lock NAME SECONDS NODE...: waits for a lock, and holds it for so many seconds, through the loss of any node.
//
// The lock belongs to a lease, so each call can be repeated on the next node, and the waiter keeps its place.
import java.sql.*;

public class Lock {
    static final int TTL_SECONDS = 10;
    static String[] urls;
    static int node = 0;
    static Connection connection;

    // Returns the statement's value.  Only SQLSTATE 42704, a lease that has ended, is final here.
    static String call(String sql, Object... values) throws SQLException, InterruptedException {
        for (; ; Thread.sleep(100)) {
            try {
                if (connection == null) connection = DriverManager.getConnection(urls[node], System.getenv("PGUSER"), System.getenv("PGPASSWORD"));
                connection.setNetworkTimeout(Runnable::run, 3000);
                try (var statement = connection.prepareStatement(sql)) {
                    for (int i = 0; i < values.length; i++) statement.setObject(i + 1, values[i]);
                    var rows = statement.executeQuery();
                    return rows.next() ? rows.getString(1) : null;
                }
            } catch (SQLException error) {
                if ("42704".equals(error.getSQLState())) throw error;
                System.err.println(error.getMessage());
                if (connection != null) connection.close();
                connection = null;
                node = (node + 1) % urls.length;
            }
        }
    }

    // Returns the time until which the lease is certain to last, less a tenth of the TTL in which to stop.
    static long renew(long lease) throws SQLException, InterruptedException {
        long sent = System.nanoTime();
        call("SELECT paxos_keep_alive(?)", lease);
        return sent + TTL_SECONDS * 900_000_000L;
    }

    public static void main(String[] arguments) throws SQLException, InterruptedException {
        String name = arguments[0];
        urls = java.util.Arrays.copyOfRange(arguments, 2, arguments.length);
        DriverManager.setLoginTimeout(3);
        long lease = Long.parseLong(call("SELECT paxos_lease(?::interval)", TTL_SECONDS + " s"));
        String token;
        while ((token = call("SELECT paxos_lease_lock(?, ?, max_wait => '1 s')", lease, name)) == null) renew(lease);
        System.out.println("holds " + name + " with token " + token);
        for (int second = 0; second < Integer.parseInt(arguments[1]); second++) {
            long deadline = renew(lease);
            // Do your work here, in steps that end before the deadline, and guard its writes with the token.
            if (deadline - System.nanoTime() > 1_000_000_000L) Thread.sleep(1000);
        }
        call("SELECT paxos_end_lease(?)", lease);
        System.out.println("has released " + name);
    }
}

// The JDBC client of test/drivers/sessions, which describes its input and output.

import java.io.IOException;
import java.io.StringReader;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.Scanner;
import org.postgresql.PGConnection;

public class Session {
	private static final String INSERT = "INSERT INTO events (key, moods) VALUES (?, ?)";
	private static final String[] MOODS = {"sad", "glad"};
	private static Connection connection;

	private static PreparedStatement prepare(String text, String key) throws SQLException {
		PreparedStatement statement = connection.prepareStatement(text);
		statement.setString(1, key);
		statement.setArray(2, connection.createArrayOf("mood", MOODS));
		return statement;
	}

	// In a transaction, the fetch size makes the driver use a named portal.
	private static void statement(String key) throws SQLException {
		try (PreparedStatement insert = prepare(INSERT + " RETURNING moods", key)) {
			insert.setFetchSize(1);
			ResultSet rows = insert.executeQuery();
			if (!rows.next() || !Arrays.equals((Object[]) rows.getArray(1).getArray(), MOODS) || rows.next())
				throw new AssertionError("wrong result");
		}
	}

	private static void transaction(String key) throws SQLException {
		connection.setAutoCommit(false);
		try {
			statement(key);
			statement(key);
			connection.commit();
		} finally {
			if (!connection.isClosed()) {
				connection.rollback();
				connection.setAutoCommit(true);
			}
		}
	}

	private static void batch(String key) throws SQLException {
		try (PreparedStatement insert = prepare(INSERT, key)) {
			insert.addBatch();
			insert.addBatch();
			if (!Arrays.equals(insert.executeBatch(), new int[] {1, 1}))
				throw new AssertionError("wrong row counts");
		}
	}

	private static void copy(String key) throws SQLException, IOException {
		StringReader rows = new StringReader((key + "\t{sad,glad}\n").repeat(2));
		if (connection.unwrap(PGConnection.class).getCopyAPI().copyIn("COPY events (key, moods) FROM STDIN", rows) != 2)
			throw new AssertionError("wrong row count");
	}

	public static void main(String[] arguments) throws SQLException, IOException {
		connection = DriverManager.getConnection("jdbc:" + arguments[0], System.getenv("PGUSER"), System.getenv("PGPASSWORD"));
		connection.setSchema("shop");
		for (Scanner input = new Scanner(System.in); input.hasNext();) {
			String step = input.next(), key = input.next();
			try {
				switch (step) {
					case "statement": statement(key); break;
					case "transaction": transaction(key); break;
					case "batch": batch(key); break;
					case "copy": copy(key); break;
					case "begin": connection.setAutoCommit(false); break;
					case "ping": if (!connection.isValid(0)) throw new SQLException("not valid"); break;
					case "commit": connection.commit(); break;
					default: throw new IllegalArgumentException(step);
				}
				System.out.println("00000");
			} catch (SQLException error) {
				System.out.println(error.getSQLState() + " " + error.getMessage().replace('\n', ' '));
			}
		}
		connection.close();
	}
}

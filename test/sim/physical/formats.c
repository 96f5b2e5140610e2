/*
 * formats.c - checks that the decoders refuse bad bytes, on the state and a command of the last run.
 */
#include "base/bytes.h"
#include "base/crc32c.h"
#include "sim.h"

static void check_state(void)
{
	static uint8_t bytes[CONTROL_BYTES_MAX];
	static uint8_t again[CONTROL_BYTES_MAX];
	static struct control decoded;
	uint32_t length = control_encode(&world.control, bytes);

	if (!control_decode(&decoded, bytes, length) || control_encode(&decoded, again) != length ||
		memcmp(bytes, again, length) != 0 || decoded.is_paused != world.control.is_paused)
		fail("a state changes in its codec");
	for (uint32_t n = 0; n <= length + 1; n++)
		if (n != length && control_decode(&decoded, bytes, n))
			fail("a state of the wrong length is accepted");
	for (uint32_t bit = 0; bit < 8 * length; bit++)
	{
		bytes[bit / 8] ^= 1 << bit % 8;
		if (control_decode(&decoded, bytes, length))
			fail("a state with a flipped bit is accepted");
		bytes[bit / 8] ^= 1 << bit % 8;
	}
	/* The version follows the magic number, and the checksum comes last. */
	bytes[8] = 3;
	put_u64(bytes + length - 8, crc32c(0, bytes, length - 8));
	if (control_decode(&decoded, bytes, length))
		fail("a state of another version is accepted");
}

/* The log has the checksum, so a flipped bit may yield another command.  That must still be one that can be encoded. */
static void check_command(void)
{
	struct control_command command = {.kind = CONTROL_REPORT};
	uint8_t bytes[CONTROL_COMMAND_BYTES_MAX];
	uint8_t again[CONTROL_COMMAND_BYTES_MAX];
	uint32_t length;

	memset(command.report.address, 'a', PAXOS_ADDRESS_MAX);
	length = control_command_encode(&command, bytes);
	for (uint32_t n = 0; n <= length + 1; n++)
		if (control_command_decode(&command, bytes, n) != (n == length))
			fail("a command of the wrong length is accepted, or one of the right length is not");
	for (uint32_t bit = 0; bit < 8 * length; bit++)
	{
		bytes[bit / 8] ^= 1 << bit % 8;
		if (control_command_decode(&command, bytes, length) &&
			(bit < 64 || control_command_encode(&command, again) != length))
			fail("a command of another version, or a malformed one, is accepted");
		bytes[bit / 8] ^= 1 << bit % 8;
	}
}

void check_formats(void)
{
	check_state();
	world.control.is_paused = !world.control.is_paused;
	check_state();
	check_command();
}

#include "postgres.h"
#include "replicated/primary/checker.h"
void checker_schedule(void)
{
}
void checker_start_at(uint64 slot)
{
}
bool checker_has_found_divergence(void)
{
	return false;
}
